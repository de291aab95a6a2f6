-- SPDX-License-Identifier: Apache-2.0
-- The failover registry: the daemons' entries, and the list of replicas whose data may count as recent.

local function is_replica(field) return field ~= REPLICAS_PLACEHOLDER and string.find(field, ':', 1, true) end

-- Lists the replicas that are connected now, and returns how many. A server that does not say who its replicas are has
-- none; then no grace period ends early. With `responsive_only`, those that have been silent for seconds are left out.
-- `listed_by` is the replication id that the list has, if the caller has read it.
local function list_replicas(at, responsive_only, listed_by)
  local info, fields = redis.pcall('INFO', 'replication'), {}
  if type(info) ~= 'string' then return 0 end
  for ip, port, rest in string.gmatch(info, 'slave%d+:ip=([^,]*),port=([1-9]%d*)([^\n]*)') do
    if not responsive_only or string.find(rest, 'lag=[01]%f[%D]') then
      fields[#fields + 1], fields[#fields + 2] = ip .. ':' .. port, string.format(INT, at)
    end
  end
  local count, id = #fields / 2, string.match(info, 'master_replid:(%x+)')
  if id and id ~= listed_by then fields[#fields + 1], fields[#fields + 2] = REPLICAS_OF, id end
  if #fields > 0 then redis.call('HSET', KEYS[REPLICAS], unpack(fields)) end
  return count
end

-- Empties the list, so that no daemon has to wait for the replicas in it. Only a daemon that all of them know may do this,
-- and it must not let data without this reset end a grace period early.
local function reset_replicas(number)
  for _, field in ipairs(redis.call('HKEYS', KEYS[REPLICAS])) do
    if field == REPLICAS_BLIND or is_replica(field) then redis.call('HDEL', KEYS[REPLICAS], field) end
  end
  redis.call('HSET', KEYS[STATE], STATE_RESETS, string.format(INT, number))
end

-- Calls visit(name, until, word) for the daemons' entries until it returns true, and deletes those that have expired. A large
-- registry is read in portions. With `sample`, only one portion is, and each call reads another. Returns whether it saw all.
local function visit_entries(now, visit, sample)
  local is_large = redis.call('HLEN', KEYS[DAEMONS]) > 200
  local cursor = is_large and sample and string.format(INT, now % 1048576) or '0'
  repeat
    local portion = is_large and redis.call('HSCAN', KEYS[DAEMONS], cursor, 'COUNT', '50')
      or {'0', redis.call('HGETALL', KEYS[DAEMONS])}
    local entries = portion[2]
    for i = 1, #entries, 2 do
      local holds_until, word = string.match(entries[i + 1], '^(%d+) (.*)$')
      holds_until = tonumber(holds_until or 0)
      if holds_until <= now then
        redis.call('HDEL', KEYS[DAEMONS], entries[i])
      elseif visit(entries[i], holds_until, word) then
        return false
      end
    end
    cursor = portion[1]
  until cursor == '0' or sample
  return not (is_large and sample)
end

-- Whether the state is that of a cluster's shard, whose name ends with a hash tag.
local function is_of_shard() return KEYS[STATE]:sub(-1) == '}' end

-- Returns whether the key exists, and removes the expiry that older releases set, because a volatile policy would evict it.
local function keep(key, now, span)
  local ttl = redis.call('PTTL', key)
  if ttl >= 0 and not is_of_shard() and redis.pcall('PERSIST', key) == 1 then
    redis.call('HSET', KEYS[STATE], STATE_MIXED_UNTIL, string.format(INT, now + span + PAUSE))
  end
  return ttl ~= -2
end

-- A registry that was evicted or deleted fills again, but without the daemons that are silent. So no grace period may end early
-- until their entries would have expired. Returns whether that has happened.
local function note_if_missing(now, span)
  if keep(KEYS[DAEMONS], now, span) and keep(KEYS[REPLICAS], now, span) then return false end
  redis.call('HDEL', KEYS[STATE], '') -- as in registry.lua
  redis.call('HSET', KEYS[STATE], STATE_PARTIAL, string.format(INT, now + 2 * span + 2 * PAUSE), STATE_EARLY, '')
  return true
end

-- Looks up a field in a reply of HGETALL.
local function field_of(hash, name)
  for i = 1, #hash, 2 do
    if hash[i] == name then return hash[i + 1] end
  end
end

-- Writes the daemon's entry and lists the replicas. `entry` has now, cautious, span, grace, early, opening, life, reclaimed,
-- dated and last_listed, as open.lua names them, and may have a report with a space behind it. Returns for how many ms unlisted
-- replicas may have recent data, the replicas that were listed lately before this call, and how many are connected. Data that
-- has a later listing also has this entry.
local function register(entry)
  local reach = 2 * entry.span + 2 * PAUSE
  redis.call('HSET', KEYS[DAEMONS], entry.life,
    string.format(INT, entry.now + reach) .. ' ' .. (entry.reclaimed and (entry.report or '') .. entry.opening or ''))
  local known = redis.call('HGETALL', KEYS[REPLICAS])
  if field_of(known, REPLICAS_OPENING) ~= entry.opening then
    -- Those of before may have data that is fresh, and are not known here, until it is stale. A grace that does not end early
    -- lasts as long. The same goes for the replicas of a list that has vanished.
    local blind = entry.early and entry.grace or 0
    if #known == 0 and entry.last_listed > 0 then blind = math.min(entry.last_listed, entry.now) + entry.span + CLOCK_SKEW end
    redis.call('DEL', KEYS[REPLICAS])
    redis.call('HSET', KEYS[REPLICAS], REPLICAS_OPENING, entry.opening,
      REPLICAS_BLIND, string.format(INT, blind),
      REPLICAS_DATED, string.format(INT, entry.dated))
    known = redis.call('HGETALL', KEYS[REPLICAS])
  end
  local recent, unknown_for = {}, 0
  for i = 1, #known, 2 do
    local time_of = tonumber(known[i + 1]) or 0
    if known[i] == REPLICAS_BLIND then
      unknown_for = math.max(time_of > entry.cautious and 1 or 0, time_of - entry.now)
    elseif is_replica(known[i]) and time_of + entry.span + CLOCK_SKEW > entry.cautious then
      recent[#recent + 1] = known[i]
    elseif is_replica(known[i]) then
      redis.call('HDEL', KEYS[REPLICAS], known[i])
    end
  end
  local connected = list_replicas(entry.now, false, field_of(known, REPLICAS_OF))
  if (connected > 0 or entry.early) and entry.last_listed < entry.now then -- ahead of time, so that it seldom changes
    redis.call('HSET', KEYS[STATE], STATE_LISTED, string.format(INT, entry.now + entry.span))
  end
  if is_of_shard() then -- its registry moves to another slot when the shard's slots change
    redis.call('PEXPIRE', KEYS[DAEMONS], string.format(INT, reach))
    redis.call('PEXPIRE', KEYS[REPLICAS], string.format(INT, reach))
  end
  return unknown_for, recent, connected
end

return {list_replicas = list_replicas, reset_replicas = reset_replicas, visit_entries = visit_entries, register = register,
  note_if_missing = note_if_missing, is_of_shard = is_of_shard, is_replica = is_replica}
