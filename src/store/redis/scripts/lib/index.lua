-- SPDX-License-Identifier: Apache-2.0
-- The index of a lock with many holds, which lets a request read only the holds that it concerns.
--
-- It is a sorted set (protocol/key_layout.h). Holds are scored by deadline. Owners and kept permits are scored by minus the
-- time until which they keep others out. If hash and index disagree, the whole hash is read and the index is rebuilt.
local record = require('record')
local state = require('state')

-- Appends those of these fields that exist to `reply`, as HGETALL would. Returns their values.
local function fetch(key, names, reply)
  local values = #names > 0 and redis.call('HMGET', key, unpack(names)) or {}
  for i = 1, #names do
    if values[i] then reply[#reply + 1], reply[#reply + 2] = names[i], values[i] end
  end
  return values
end

-- The owners whose holds are read: `owner`, that of the hold `id`, and those of a few expired holds.
local function choose_owners(call, key, index, owner, id)
  local names = call.sweeps > 0 and redis.call('ZRANGEBYSCORE', index, '0', call.now_text, 'LIMIT', '0', '4') or {}
  local owners, chosen = {owner}, {[owner] = true}
  for i, text in ipairs(redis.call('HMGET', key, FIELD_HOLD .. id, unpack(names))) do
    local hold, expired = text and record.parse('', text), i > 1
    if (text or expired) and not (hold and hold.owner) then return nil end
    if expired and hold.deadline > call.now then return nil end -- it was renewed without the index
    if hold and not chosen[hold.owner] then owners[#owners + 1], chosen[hold.owner] = hold.owner, true end
  end
  return owners
end

-- Appends an owner's fields to `reply`. Returns how many holds it has, or nil if its fields disagree.
local function fetch_owner(key, owner, reply)
  local count, ids = unpack(fetch(key, {owner, FIELD_IDS .. owner}, reply))
  if (count and not ids) or (ids and not count) then return nil end
  local names = {}
  for id in string.gmatch(ids or '', '[^\31]+') do
    names[#names + 1], names[#names + 2], names[#names + 3] = FIELD_HOLD .. id, FIELD_OPS .. id, FIELD_NOTE .. id
  end
  if #names > 3 * MAX_HOLDS_OF_OWNER then return nil end
  local values = fetch(key, names, reply)
  for i = 1, #names, 3 do
    if not values[i] or values[i]:sub(-#owner - 1) ~= '\31' .. owner then return nil end
  end
  return #names / 3
end

-- Sets lock.unread to what the index says about the rest of the lock: the live holds, the owners and kept permits, and when
-- the last one ends.
local function count_unread(call, lock, owners)
  local index = state.beside(call, PREFIX_INDEX, lock.key)
  local unread = {index = index, ends = 0, holds = redis.call('ZCOUNT', index, '(' .. call.now_text, '+inf') - #lock.holds,
    taken = redis.call('ZCOUNT', index, '-inf', '(-' .. string.format(INT, call.cautious))}
  for _, owner in ipairs(owners) do
    if lock.fields[owner] and -(redis.call('ZSCORE', index, owner) or 0) > call.cautious then unread.taken = unread.taken - 1 end
  end
  local last = unread.taken > 0 and redis.call('ZRANGE', index, '0', string.format(INT, #owners), 'WITHSCORES') or {}
  for i = #last - 1, 1, -2 do
    if not lock.fields[last[i]] then unread.ends = -last[i + 1] end
  end
  if lock.mode == MODE_SHARED and unread.holds == 0 then
    lock.kept_until = math.max(lock.kept_until, unread.ends) -- by readers that have expired
  end
  lock.unread = unread
end

-- Returns the lock's fields as HGETALL would, but with only some owners' holds, and those owners.
-- Nil if the index cannot be used.
local function read(call, key, owner, id)
  local index, reply = state.beside(call, PREFIX_INDEX, key), {}
  local head = fetch(key, {FIELD_MODE, FIELD_INDEXED, FIELD_TOKEN, FIELD_WRITER, FIELD_KEPT, FIELD_WAITS}, reply)
  if not head[1] or record.whole(head[2], MAX_NUMBER) ~= redis.pcall('ZCOUNT', index, '0', '+inf') then return nil end
  local owners = choose_owners(call, key, index, owner, id)
  if not owners then return nil end
  for i = 1, #owners do
    if i > 2 and call.sweeps <= 0 then break end
    local holds = fetch_owner(key, owners[i], reply)
    if not holds then return nil end
    if i > 1 then call.sweeps = call.sweeps - holds end
  end
  if head[1] ~= MARK_SHARED and call.sweeps > 0 then
    local ended = redis.call('ZRANGEBYSCORE', index, '-' .. string.format(INT, call.cautious), '(0', 'LIMIT', '0', '16')
    for i = #ended, 1, -1 do
      if ended[i]:sub(1, 2) ~= FIELD_KEPT then table.remove(ended, i) end
    end
    fetch(key, ended, reply)
  end
  return reply, owners
end

-- Brings the index up to date, or drops it if the lock has become small. `deleted` are the fields that the hash has lost.
-- The fields that go with the index are appended to `changed`. `ends` is the lock's expiry.
local function write(call, lock, deleted, changed, ends)
  local index, entries, taken, ids = state.beside(call, PREFIX_INDEX, lock.key), {}, {}, {}
  if not lock.unread then redis.call('UNLINK', index) elseif deleted then state.each('ZREM', index, deleted) end
  if not lock.unread and #lock.holds <= SMALL_LOCK_HOLDS then
    redis.call('HDEL', lock.key, FIELD_INDEXED)
    for _, hold in ipairs(lock.holds) do redis.call('HDEL', lock.key, FIELD_IDS .. hold.owner) end
    return
  end
  for _, hold in ipairs(lock.holds) do
    entries[#entries + 1], entries[#entries + 2] = string.format(INT, hold.deadline), FIELD_HOLD .. hold.id
    taken[hold.owner] = math.max(taken[hold.owner] or 0, record.ends(hold))
    ids[hold.owner] = ids[hold.owner] and ids[hold.owner] .. '\31' .. hold.id or hold.id
  end
  for field, kept_until in pairs(lock.kept_permits or {}) do taken[field] = kept_until end
  for member, time in pairs(taken) do entries[#entries + 1], entries[#entries + 2] = string.format(INT, -time), member end
  state.each('ZADD', index, entries)
  redis.call('PEXPIREAT', index, string.format(INT, ends))
  for owner, list in pairs(ids) do changed[#changed + 1], changed[#changed + 2] = FIELD_IDS .. owner, list end
  changed[#changed + 1], changed[#changed + 2] = FIELD_INDEXED, string.format(INT, redis.call('ZCOUNT', index, '0', '+inf'))
end

-- Records a renewal. With `is_last`, the hold now ends after all others.
local function extend(call, key, hold, is_last)
  local index, ends = state.beside(call, PREFIX_INDEX, key), record.ends(hold)
  local taken = math.min(redis.call('ZSCORE', index, hold.owner) or 0, -ends)
  redis.call('ZADD', index, string.format(INT, hold.deadline), FIELD_HOLD .. hold.id, string.format(INT, taken), hold.owner)
  if is_last then redis.call('PEXPIREAT', index, string.format(INT, ends)) end
end

local function first_free(call, lock)
  local from = '(-' .. string.format(INT, call.cautious)
  return -redis.call('ZREVRANGEBYSCORE', lock.unread.index, from, '-inf', 'WITHSCORES', 'LIMIT', '0', '1')[2]
end

-- Returns up to `most` live holds in the order of their deadlines, and a cursor if there are more.
-- `after` is the cursor of the previous page, or ''.
local function page(call, lock, most, after)
  local index, holds, names = lock.unread.index, {}, {}
  local from, score, id = redis.call('ZCOUNT', index, '-inf', call.now_text), after:match('^(%d+) (.*)$')
  if id and redis.call('ZSCORE', index, FIELD_HOLD .. id) == score then
    from = math.max(from, redis.call('ZRANK', index, FIELD_HOLD .. id) + 1)
  elseif id then
    from = math.max(from, redis.call('ZCOUNT', index, '-inf', '(' .. score))
  end
  for _, field in ipairs(redis.call('ZRANGE', index, string.format(INT, from), string.format(INT, from + most - 1))) do
    names[#names + 1], names[#names + 2] = field, FIELD_NOTE .. field:sub(3)
  end
  local values = #names > 0 and redis.call('HMGET', lock.key, unpack(names)) or {}
  for i = 1, #names, 2 do
    local hold = values[i] and record.parse(names[i]:sub(3), values[i])
    holds[#holds + 1], lock.fields[names[i + 1]] = hold or nil, values[i + 1] or nil
  end
  local last = holds[#holds]
  local more = last and from + most < redis.call('ZCARD', index)
  return holds, more and string.format(INT, last.deadline) .. ' ' .. last.id or ''
end

return {read = read, count_unread = count_unread, write = write, extend = extend, first_free = first_free, page = page}
