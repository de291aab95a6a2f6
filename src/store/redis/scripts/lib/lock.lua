-- SPDX-License-Identifier: Apache-2.0
-- Reads a lock's hash into a table. save.lua writes the changes back, and protocol/key_layout.h describes the fields.
--
-- A lock has: key, mode, limit, token (as text), holds (those that have not expired), kept_until (a minimum hold, release
-- delay or reservation), reserved (the daemon that it is kept for), waits (the next release is announced), writer_until,
-- and kept_permits. `foreign` is the part of the lock that another program took: owner, count and expiry.
-- `fields` has the stored counts of owners, and the holds' ops and notes. `removed` lists the holds that have ended.
-- `unread` describes the holds that index.lua left out. `changed` says that it needs saving, and
-- `keeps_expiry` that none of its times has changed. `vanished`: there is no record, and kept_until comes from the ledger.
local events = require('events')
local index = require('index')
local ledger = require('ledger')
local modes = require('modes')
local record = require('record')

local function new(key)
  return {key = key, fields = NEW_MAP, holds = NEW_LIST, mode = MODE_EXCLUSIVE, limit = 0, kept_until = 0, stored = false,
    changed = false, grows = false}
end

local function is_held(lock) return #lock.holds > 0 or lock.foreign or lock.unread and lock.unread.holds > 0 end

-- When the key is free at the latest, if nothing is renewed. With `own`, another program's part does not count.
local function ends(lock, own)
  local last, holds, rest = lock.kept_until, lock.holds, not own and lock.foreign or lock.unread
  if rest and rest.ends > last then last = rest.ends end
  for i = 1, #holds do
    local hold = holds[i]
    if hold.deadline + hold.delay > last then last = hold.deadline + hold.delay end
    if hold.min_hold_end > last then last = hold.min_hold_end end
  end
  if lock.kept_permits then
    for _, kept_until in pairs(lock.kept_permits) do last = math.max(last, kept_until) end
  end
  return last
end

-- How often `owner` holds the key, in all sessions.
local function count(lock, owner)
  local holds, total = lock.holds, lock.foreign and lock.foreign.owner == owner and lock.foreign.count or 0
  for i = 1, #holds do
    if holds[i].owner == owner then total = total + holds[i].count end
  end
  return total
end

-- Returns the owner's hold in the session of `who`, with this id if one is given, and its position. Its epoch is not
-- greater than that of `who`. If there is none, the third result says whether a greater epoch has one.
local function find(lock, owner, who, id)
  local holds, found, superseded = lock.holds, nil, nil
  for i = 1, #holds do
    local hold = holds[i]
    local lead = hold.owner == owner and (not id or hold.id == id) and (hold.who == who and 0 or record.epoch_lead(who, hold))
    if lead and lead >= 0 then found = i elseif lead then superseded = true end
    if lead == 0 then break end
  end
  if not found then return nil, nil, superseded end
  local hold = holds[found]
  hold.ops = hold.ops or lock.fields[FIELD_OPS .. hold.id] or ''
  return hold, found
end

-- Ends the hold at this position. Its part of the key stays taken until `kept_until`. `event` is an EVENT_ constant,
-- and `reason` the LOST_ constant that goes with EVENT_LOST.
local function remove(call, lock, position, kept_until, event, reason)
  local hold = table.remove(lock.holds, position)
  if lock.removed then table.insert(lock.removed, hold) else lock.removed = {hold} end
  lock.changed = true
  if call.audience then events.note(call, lock, event, hold, reason) end
  if kept_until <= call.cautious then return end
  if lock.mode == MODE_PERMIT then return modes.keep_permit(lock, hold, kept_until) end
  lock.kept_until = math.max(lock.kept_until, kept_until)
end

-- Gives an exclusive lock's holds their owner and release delay. A count beyond theirs is another program's.
local function complete_exclusive(call, lock, owner, delay)
  local holds, ours, key_bound = lock.holds, 0, false
  for i = 1, #holds do ours, key_bound = ours + holds[i].count, key_bound or holds[i].ends_with_key end
  local foreign = owner and (lock.fields[owner] > ours or ours == 0)
  local ttl = (foreign or key_bound) and redis.call('PTTL', lock.key) or -1
  local expiry = ttl < 0 and NEVER or call.now + ttl
  if owner then lock.reserved = nil end -- another program has ignored the reservation
  if foreign then lock.foreign = {owner = owner, count = math.max(lock.fields[owner] - ours, 1), ends = expiry} end
  for i = 1, #holds do
    local hold = holds[i]
    hold.owner, hold.delay, hold.changed = owner or '', delay, hold.ends_with_key -- the next write may move the key's expiry
    if hold.ends_with_key and expiry < hold.deadline then hold.deadline = expiry end
  end
end

-- `reply` has names and values by turns. Returns nil if they are not a lock's.
local function parse(call, key, reply)
  local lock, owner, owners, delay = new(key), nil, 0, 0
  local fields, holds = lock.fields, lock.holds
  lock.stored = #reply > 0
  for i = 1, #reply, 2 do
    local field, value, valid = reply[i], reply[i + 1], true
    local mark, kind = field:byte(1, 2)
    if mark ~= FIELD_MARK then
      owner, owners, valid = field, owners + 1, value == '1' and 1 or record.whole(value, MAX_NUMBER)
      fields[field] = valid
    elseif kind == KIND_HOLD then
      valid = record.parse(field:sub(3), value)
      holds[#holds + 1] = valid
    elseif kind == KIND_OPS or kind == KIND_NOTE then fields[field] = value
    elseif field == FIELD_TOKEN then lock.token, valid = value, (record.whole(value, MAX_TOKEN) or 0) > 0
    elseif field == FIELD_WAITS then lock.waits = true
    elseif field == FIELD_RESERVED then lock.reserved = value
    elseif field == FIELD_KEPT then
      valid = record.whole(value, MAX_TOKEN)
      lock.kept_until = valid
    elseif field == FIELD_DELAY then
      valid = record.whole(value, MAX_NUMBER)
      delay = valid
    else valid = modes.parse_field(call, lock, field, value) end
    if not valid then return nil end
  end
  local exclusive = lock.mode == MODE_EXCLUSIVE
  if exclusive and (owners > 1 or lock.indexed or lock.kept_permits or lock.writer_until) then return nil end
  if exclusive and (owner or holds[1]) then complete_exclusive(call, lock, owner, delay) end
  for i = #holds, 1, -1 do
    local hold = holds[i]
    if exclusive ~= (hold.number == nil) then return nil end
    local expired, orphaned = hold.deadline <= call.now, not fields[hold.owner] -- another program removed its owner
    if expired or orphaned then
      remove(call, lock, i, orphaned and 0 or record.ends(hold), EVENT_LOST, expired and LOST_BY_EXPIRY or LOST_BY_STORE)
    end
  end
  return lock
end

-- Returns the lock, or nil if the key holds something else. Of a large lock, only the holds of `owner`, and of the owner
-- of the hold `id`, are sure to be read. Without an `owner`, all are.
local function read(call, key, owner, id)
  local size = redis.pcall('HLEN', key)
  if type(size) == 'table' then
    if not size.err:find('WRONGTYPE', 1, true) then error(size) end
    -- A string with an expiry is another program's SET NX PX lock. Its value is that program's secret.
    if redis.call('TYPE', key).ok ~= 'string' or redis.call('PTTL', key) < 0 then return nil end
    local lock = parse(call, key, {'string', '1'})
    lock.is_string = true
    return lock
  end
  if size == 0 then
    local lock, taken_until = new(key), ledger.taken_until(call, key)
    if taken_until then lock.kept_until, lock.vanished, lock.waits = taken_until, true, true end
    return lock
  end
  if owner and size > SMALL_LOCK_FIELDS then
    local reply, owners = index.read(call, key, owner, id)
    local lock = reply and parse(call, key, reply)
    if lock then
      index.count_unread(call, lock, owners)
      return lock
    end
  end
  return parse(call, key, redis.call('HGETALL', key))
end

return {new = new, read = read, is_held = is_held, ends = ends, count = count, find = find, remove = remove}
