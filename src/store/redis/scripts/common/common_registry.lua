-- SPDX-License-Identifier: Apache-2.0
-- Writes the daemon's entry, and which replicas are listed now. A server that does not say who its replicas are has none;
-- then no grace ends early.
-- `entry` has now, span, grace, early, opening, life, reclaimed and dated, as open.lua names them. Returns for how many ms other
-- replicas may have fresh data, and the replicas that were listed lately.
local function register(entry)
  local reach = 2 * entry.span + 2 * PAUSE
  redis.call('HDEL', KEYS[DAEMONS], '') -- before version 7 a script goes on where Redis is full, once it has written
  redis.call('HSET', KEYS[DAEMONS], entry.life, string.format(INT, entry.now + reach) .. ' ' .. (entry.reclaimed and entry.opening or ''))
  redis.call('PEXPIRE', KEYS[DAEMONS], string.format(INT, reach))
  if redis.call('HGET', KEYS[REPLICAS], REPLICAS_OPENING) ~= entry.opening then
    -- Those of before may have data that is fresh, and are not known here, until it is stale. A grace that does not end early
    -- lasts as long.
    redis.call('DEL', KEYS[REPLICAS])
    redis.call('HSET', KEYS[REPLICAS], REPLICAS_OPENING, entry.opening, REPLICAS_BLIND, string.format(INT, entry.early and entry.grace or 0),
      REPLICAS_DATED, string.format(INT, entry.dated))
  end
  local info = redis.pcall('INFO', 'replication')
  for ip, port in string.gmatch(type(info) == 'string' and info or '', 'slave%d+:ip=([^,]*),port=([1-9]%d*)') do
    redis.call('HSET', KEYS[REPLICAS], ip .. ':' .. port, string.format(INT, entry.now))
  end
  local id = type(info) == 'string' and string.match(info, 'master_replid:(%x+)')
  if id then redis.call('HSET', KEYS[REPLICAS], REPLICAS_OF, id) end
  redis.call('PEXPIRE', KEYS[REPLICAS], string.format(INT, reach))
  local recent, unknown_for, known = {}, 0, redis.call('HGETALL', KEYS[REPLICAS])
  for i = 1, #known, 2 do
    local time_of = tonumber(known[i + 1]) or 0
    if known[i] == REPLICAS_BLIND then
      unknown_for = math.max(0, time_of - entry.now)
    elseif string.find(known[i], ':', 1, true) and time_of + entry.span + CLOCK_SKEW > entry.now then
      recent[#recent + 1] = known[i]
    elseif string.find(known[i], ':', 1, true) then
      redis.call('HDEL', KEYS[REPLICAS], known[i])
    end
  end
  return unknown_for, recent
end
