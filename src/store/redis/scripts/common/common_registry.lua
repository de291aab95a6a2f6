-- SPDX-License-Identifier: Apache-2.0
-- Writes the daemon's entry, and which replicas are listed now. A server that does not say who its replicas are has none;
-- then no grace ends early.
-- Needs: now, span, grace, early, opening, life, reclaimed, dated.
local reach = 2 * span + 2 * PAUSE
redis.call('HDEL', KEYS[DAEMONS], '') -- before version 7 a script goes on where Redis is full, once it has written
redis.call('HSET', KEYS[DAEMONS], life, string.format(INT, now + reach) .. ' ' .. (reclaimed and opening or ''))
redis.call('PEXPIRE', KEYS[DAEMONS], string.format(INT, reach))
if redis.call('HGET', KEYS[REPLICAS], REPLICAS_OPENING) ~= opening then
  -- Those of before may have data that is fresh, and are not known here, until it is stale. A grace that does not end early
  -- lasts as long.
  redis.call('DEL', KEYS[REPLICAS])
  redis.call('HSET', KEYS[REPLICAS], REPLICAS_OPENING, opening, REPLICAS_BLIND, string.format(INT, early and grace or 0),
    REPLICAS_DATED, string.format(INT, dated))
end
local replication = redis.pcall('INFO', 'replication')
for ip, port in string.gmatch(type(replication) == 'string' and replication or '', 'slave%d+:ip=([^,]*),port=([1-9]%d*)') do
  redis.call('HSET', KEYS[REPLICAS], ip .. ':' .. port, string.format(INT, now))
end
local id = type(replication) == 'string' and string.match(replication, 'master_replid:(%x+)')
if id then redis.call('HSET', KEYS[REPLICAS], REPLICAS_OF, id) end
redis.call('PEXPIRE', KEYS[REPLICAS], string.format(INT, reach))
local listed, blind, known = {}, 0, redis.call('HGETALL', KEYS[REPLICAS])
for i = 1, #known, 2 do
  local time_of = tonumber(known[i + 1]) or 0
  if known[i] == REPLICAS_BLIND then
    blind = math.max(0, time_of - now)
  elseif string.find(known[i], ':', 1, true) and time_of + span + CLOCK_SKEW > now then
    listed[#listed + 1] = known[i]
  elseif string.find(known[i], ':', 1, true) then
    redis.call('HDEL', KEYS[REPLICAS], known[i])
  end
end
