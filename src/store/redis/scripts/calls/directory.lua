-- SPDX-License-Identifier: Apache-2.0
-- One request to a table of the directory (src/store/directory.h). A field's value is "WRITTEN EXPIRES VALUE", with times in ms.
-- KEYS: the table, a hash; its names by when they may be removed, a sorted set
-- ARGV: 'get', names... | 'scan', cursor | 'put' or 'append', name, value, ms to keep it, essential | 'remove', name, value
-- `essential` is '1' if locks depend on the entry. A full Redis then accepts it even if it is new, and the table gets no expiry,
-- so that no volatile policy evicts it.
-- Reads answer the time, the next cursor, and names and fields by turns.
local entries, expiries, request = KEYS[1], KEYS[2], ARGV[1]
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)

local function value_of(name)
  local expires, value = string.match(redis.call('HGET', entries, name) or '', '^%d+ (%d+) (.*)$')
  return expires and tonumber(expires) > now and value or ''
end

local function remove(name)
  redis.call('HDEL', entries, name)
  redis.call('ZREM', expiries, name)
end

-- Each write to the index removes more entries than it adds, so the table keeps to its size at a constant cost.
local function sweep()
  for _ = 1, 4 do
    local first = redis.call('ZRANGE', expiries, 0, 0, 'WITHSCORES')
    if not first[1] or tonumber(first[2]) > now and redis.call('ZCARD', expiries) <= MAX_ENTRIES then return end
    remove(first[1])
  end
end

-- An entry that is rewritten stays in the index for up to a minute longer than it is valid. Most heartbeats then change
-- only their field.
local function put(name, value, keep)
  local field = string.format('%.0f %.0f ', now, now + keep) .. value
  local removed_at = tonumber(redis.call('ZSCORE', expiries, name))
  if removed_at then
    local spare, most_spare = removed_at - now - keep, math.min(keep, 60000)
    if spare >= 0 and spare <= most_spare and redis.pcall('HSET', entries, name, field) == 0 then return end
    keep = keep + most_spare
  end
  -- A full Redis still renews locks, so their daemons must not look dead. It lets a script go on after a first write.
  if removed_at or ARGV[5] == '1' then redis.call('ZREM', expiries, name) end
  redis.call('HSET', entries, name, field)
  redis.call('ZADD', expiries, string.format('%.0f', now + keep), name)
  if ARGV[5] == '1' then
    redis.call('PERSIST', entries)
    redis.call('PERSIST', expiries)
  elseif redis.call('PTTL', entries) < keep or redis.call('PTTL', expiries) < 0 then
    redis.call('PEXPIRE', entries, string.format('%.0f', keep))
    redis.call('PEXPIRE', expiries, string.format('%.0f', keep))
  end
  sweep()
end

if request == 'get' then
  local found = {}
  for i, field in ipairs(redis.call('HMGET', entries, unpack(ARGV, 2))) do
    if field then found[#found + 1], found[#found + 2] = ARGV[i + 1], field end
  end
  return {now, '0', found}
elseif request == 'scan' then
  local page = redis.call('HSCAN', entries, ARGV[2], 'COUNT', 100)
  return {now, page[1], page[2]}
elseif request == 'put' then
  put(ARGV[2], ARGV[3], tonumber(ARGV[4]))
elseif request == 'append' then
  local log = value_of(ARGV[2]) .. ARGV[3]
  if #log > MAX_LOG_BYTES then log = string.sub(log, string.find(log, '\n', #log - MAX_LOG_BYTES, true) + 1) end
  put(ARGV[2], log, tonumber(ARGV[4]))
elseif value_of(ARGV[2]) == ARGV[3] then
  remove(ARGV[2])
end
return 0
