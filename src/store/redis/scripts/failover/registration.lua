-- SPDX-License-Identifier: Apache-2.0
-- The failover registry: the daemons' entries, and the list of replicas whose data may count as recent.

-- Lists the replicas that are connected now, and returns how many. A server that does not say who its replicas are has
-- none; then no grace period ends early. With `responsive_only`, those that have been silent for seconds are left out.
local function list_replicas(at, responsive_only)
  local info, count = redis.pcall('INFO', 'replication'), 0
  if type(info) ~= 'string' then return 0 end
  for ip, port, rest in string.gmatch(info, 'slave%d+:ip=([^,]*),port=([1-9]%d*)([^\n]*)') do
    if not responsive_only or string.find(rest, 'lag=[01]%f[%D]') then
      redis.call('HSET', KEYS[REPLICAS], ip .. ':' .. port, string.format(INT, at))
      count = count + 1
    end
  end
  local id = string.match(info, 'master_replid:(%x+)')
  if id then redis.call('HSET', KEYS[REPLICAS], REPLICAS_OF, id) end
  return count
end

-- Empties the list, so that no daemon has to wait for the replicas in it. Only a daemon that all of them know may do this,
-- and it must not let data without this reset end a grace period early.
local function reset_replicas(number)
  for _, field in ipairs(redis.call('HKEYS', KEYS[REPLICAS])) do
    if field == REPLICAS_BLIND or string.find(field, ':', 1, true) then redis.call('HDEL', KEYS[REPLICAS], field) end
  end
  redis.call('HSET', KEYS[STATE], STATE_RESETS, string.format(INT, number))
end

-- Writes the daemon's entry and lists the replicas. `entry` has now, span, grace, early, opening, life, reclaimed and dated,
-- as open.lua names them. Returns for how many ms unlisted replicas may have recent data, the replicas that were listed
-- lately before this call, and how many are connected. Data that has a later listing also has this entry.
local function register(entry)
  local reach = 2 * entry.span + 2 * PAUSE
  redis.call('HDEL', KEYS[DAEMONS], '') -- before version 7 a script goes on where Redis is full, once it has written
  redis.call('HSET', KEYS[DAEMONS], entry.life,
    string.format(INT, entry.now + reach) .. ' ' .. (entry.reclaimed and entry.opening or ''))
  redis.call('PEXPIRE', KEYS[DAEMONS], string.format(INT, reach))
  if redis.call('HGET', KEYS[REPLICAS], REPLICAS_OPENING) ~= entry.opening then
    -- Those of before may have data that is fresh, and are not known here, until it is stale. A grace that does not end early
    -- lasts as long.
    redis.call('DEL', KEYS[REPLICAS])
    redis.call('HSET', KEYS[REPLICAS], REPLICAS_OPENING, entry.opening,
      REPLICAS_BLIND, string.format(INT, entry.early and entry.grace or 0),
      REPLICAS_DATED, string.format(INT, entry.dated))
  end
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
  local connected = list_replicas(entry.now, false)
  redis.call('PEXPIRE', KEYS[REPLICAS], string.format(INT, reach))
  return unknown_for, recent, connected
end

return {list_replicas = list_replicas, reset_replicas = reset_replicas, register = register}
