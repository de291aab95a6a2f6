-- SPDX-License-Identifier: Apache-2.0
-- Reads a lock's hash into a table. save.lua writes the changes back, and protocol/key_layout.h describes the fields.
--
-- A lock has: key, mode, limit, token (as text), holds (those that have not expired), kept_until (a minimum hold, release
-- delay or reservation), reserved (the daemon that it is kept for), waits (the next release is announced), writer_until,
-- and kept_permits. `foreign` is the part of the lock that another program took: owner, count and expiry.
-- `fields` has the stored counts of owners, and the holds' ops and notes. `removed` lists the holds that have ended.
-- `unread` describes the holds that index.lua left out. `changed` says that it needs saving.
local record = require('record')

local function is_held(lock) return #lock.holds > 0 or lock.foreign or lock.unread and lock.unread.holds > 0 end

-- When the key is free at the latest, if nothing is renewed.
local function ends(lock)
  local last, rest = lock.kept_until, lock.foreign or lock.unread
  if rest and rest.ends > last then last = rest.ends end
  for i = 1, #lock.holds do
    local time = record.ends(lock.holds[i])
    if time > last then last = time end
  end
  if lock.kept_permits then
    for _, kept_until in pairs(lock.kept_permits) do last = math.max(last, kept_until) end
  end
  return last
end

-- How often `owner` holds the key, in all sessions.
local function count(lock, owner)
  local total = lock.foreign and lock.foreign.owner == owner and lock.foreign.count or 0
  for i = 1, #lock.holds do
    if lock.holds[i].owner == owner then total = total + lock.holds[i].count end
  end
  return total
end

-- Returns the owner's hold in the session of `who`, with this id if one is given, and its position. Its epoch is not
-- greater than that of `who`. If there is none, the third result says whether a greater epoch has one.
local function find(lock, owner, who, id)
  local found, superseded
  for i = 1, #lock.holds do
    local hold = lock.holds[i]
    local lead = hold.owner == owner and (not id or hold.id == id) and record.epoch_lead(who, hold)
    if lead and lead >= 0 then found = i elseif lead then superseded = true end
    if lead == 0 then break end
  end
  if not found then return nil, nil, superseded end
  local hold = lock.holds[found]
  hold.ops = hold.ops or lock.fields[FIELD_OPS .. hold.id] or ''
  return hold, found
end

-- Ends the hold at this position. Its part of the key stays taken until `kept_until`. `event` is an EVENT_ constant,
-- and `reason` the LOST_ constant that goes with EVENT_LOST.
local function remove(call, lock, position, kept_until, event, reason)
  local hold = table.remove(lock.holds, position)
  lock.changed, lock.removed = true, lock.removed or {}
  lock.removed[#lock.removed + 1] = hold
  if call.watched then require('events').note(lock, event, hold, reason) end
  if kept_until <= call.now then return end
  if lock.mode == MODE_PERMIT then return require('modes').keep_permit(lock, hold, kept_until) end
  lock.kept_until = math.max(lock.kept_until, kept_until)
end

-- Gives an exclusive lock's holds their owner and release delay. A count beyond theirs is another program's.
local function complete_exclusive(call, lock, owner, delay)
  local holds, ours, key_bound = lock.holds, 0, false
  for i = 1, #holds do ours, key_bound = ours + holds[i].count, key_bound or holds[i].ends_with_key end
  local foreign = owner and (lock.fields[owner] > ours or ours == 0)
  local ttl = (foreign or key_bound) and redis.call('PTTL', lock.key) or -1
  local expiry = ttl < 0 and math.huge or call.now + ttl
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
  local fields, holds, owner, owners, delay = {}, {}, nil, 0, 0
  local lock = {key = key, fields = fields, holds = holds, mode = MODE_EXCLUSIVE, limit = 0, kept_until = 0,
    stored = #reply > 0, token = nil, changed = false}
  for i = 1, #reply, 2 do
    local field, value = reply[i], reply[i + 1]
    local tag, valid = field:sub(1, 2), true
    if tag == FIELD_HOLD then
      valid = record.parse(field:sub(3), value)
      holds[#holds + 1] = valid
    elseif tag == FIELD_OPS or tag == FIELD_NOTE then fields[field] = value
    elseif field == FIELD_TOKEN then lock.token, valid = value, (record.whole(value, MAX_TOKEN) or 0) > 0
    elseif field == FIELD_WAITS then lock.waits = true
    elseif field == FIELD_RESERVED then lock.reserved = value
    elseif field == FIELD_KEPT then lock.kept_until = record.whole(value, MAX_TOKEN)
    elseif field == FIELD_DELAY then delay = record.whole(value, MAX_NUMBER)
    elseif field:byte() == FIELD_MARK then valid = require('modes').parse_field(call, lock, field, value)
    else
      owner, owners, valid = field, owners + 1, record.whole(value, MAX_NUMBER)
      fields[field] = valid
    end
    if not (valid and lock.kept_until and delay) then return nil end
  end
  local exclusive = lock.mode == MODE_EXCLUSIVE
  if exclusive and (owners > 1 or lock.indexed or lock.kept_permits or lock.writer_until) then return nil end
  if exclusive and lock.stored then complete_exclusive(call, lock, owner, delay) end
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
  local part = owner and size > SMALL_LOCK_FIELDS and require('index').read(call, key, owner, id, parse)
  return part or parse(call, key, size > 0 and redis.call('HGETALL', key) or {})
end

return {read = read, is_held = is_held, ends = ends, count = count, find = find, remove = remove}
