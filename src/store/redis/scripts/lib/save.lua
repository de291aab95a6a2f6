-- SPDX-License-Identifier: Apache-2.0
-- Writes a changed lock (lock.lua) to its hash.
local events = require('events')
local index = require('index')
local ledger = require('ledger')
local locks = require('lock')
local record = require('record')
local state = require('state')

-- Returns each owner's count.
local function counts_of(lock)
  local counts, holds = NEW_MAP, lock.holds
  if lock.foreign then counts[lock.foreign.owner] = lock.foreign.count end
  for i = 1, #holds do
    local owner = holds[i].owner
    counts[owner] = (counts[owner] or 0) + holds[i].count
  end
  return counts
end

local function deleted_fields(lock, counts, clears_waits)
  local fields, removed = lock.ended_permits or NEW_LIST, lock.removed or {}
  for i = 1, #removed do
    local n, id, owner = #fields, removed[i].id, removed[i].owner
    fields[n + 1], fields[n + 2], fields[n + 3] = FIELD_HOLD .. id, FIELD_OPS .. id, FIELD_NOTE .. id
    if not counts[owner] then fields[n + 4], fields[n + 5] = owner, lock.indexed and FIELD_IDS .. owner or nil end
  end
  if clears_waits then fields[#fields + 1] = FIELD_WAITS end
  return fields
end

-- Returns names and values by turns.
local function changed_fields(call, lock, counts)
  local fields, n, holds = NEW_LIST, 0, lock.holds
  local function put(field, value) fields[n + 1], fields[n + 2], n = field, value, n + 2 end
  for owner, count in next, counts do
    if lock.fields[owner] ~= count then put(owner, count == 1 and '1' or string.format(INT, count)) end
  end
  if lock.new_token then put(FIELD_TOKEN, lock.token) end
  for i = 1, #holds do
    local hold = holds[i]
    if hold.changed then
      put(FIELD_HOLD .. hold.id, record.format(hold))
      if hold.ops then put(FIELD_OPS .. hold.id, hold.ops) end
      if hold.note then put(FIELD_NOTE .. hold.id, hold.note) end
      if hold.delay > 0 and lock.mode == MODE_EXCLUSIVE then put(FIELD_DELAY, string.format(INT, hold.delay)) end
    end
  end
  if lock.announce then put(FIELD_WAITS, '1') end
  if lock.kept_until > call.cautious then put(FIELD_KEPT, string.format(INT, lock.kept_until)) end
  if lock.kept_permits then
    for field, kept_until in pairs(lock.kept_permits) do put(field, string.format(INT, kept_until)) end
  end
  if lock.new_limit or not lock.stored and lock.mode ~= MODE_EXCLUSIVE then
    put(FIELD_MODE, lock.mode == MODE_SHARED and MARK_SHARED or MARK_PERMIT .. string.format(INT, lock.limit))
  end
  return fields
end

local function write(call, lock, ends, clears_waits)
  local key, counts = lock.key, counts_of(lock)
  local deleted = lock.stored and (lock.removed or lock.ended_permits) and deleted_fields(lock, counts, clears_waits)
  local changed = changed_fields(call, lock, counts)
  -- A full Redis lets a script go on once it has written. So unless the lock grows, a deletion comes first, if only for that.
  if deleted then state.each('HDEL', key, deleted) elseif lock.stored and not lock.grows then redis.call('HDEL', key, '') end
  if lock.mode ~= MODE_EXCLUSIVE and (lock.indexed or #lock.holds > SMALL_LOCK_HOLDS) then
    index.write(call, lock, deleted, changed, ends)
  end
  if changed[1] then state.each('HSET', key, changed) end
  if ends == NEVER or lock.keeps_expiry then return end
  -- This comes last, because an expiry that has just passed deletes the key at once.
  local result = redis.pcall('PEXPIREAT', key, string.format(INT, ends))
  if result == 1 or result == 0 then return end
  if not lock.stored then redis.pcall('DEL', key) end -- it would never expire
  error(result)
end

-- Sets call.wake if waiters have to be notified. If lock.announce is set, the next release notifies them.
-- Call it once for a lock.
return function(call, lock)
  local ends, permits = locks.ends(lock), lock.mode == MODE_PERMIT
  local free = ends <= call.cautious and not lock.foreign
  local has_room = free or permits and (lock.removed or lock.ended_permits) or lock.removed and not locks.is_held(lock)
  -- The release of an earlier permit may have cleared `waits`.
  local wakes = has_room and lock.waits or free and permits
  call.wake, lock.waits, lock.changed = call.wake or wakes, lock.announce or lock.waits and not wakes, false
  if free and lock.indexed then
    redis.call('UNLINK', lock.key, state.beside(call, PREFIX_INDEX, lock.key))
  elseif free or has_room and lock.mode == MODE_EXCLUSIVE then
    redis.call('DEL', lock.key)
    lock.stored = false
  end
  if not free then write(call, lock, ends, wakes) end
  if not lock.keeps_expiry then ledger.write(call, lock.key, lock.foreign and locks.ends(lock, true) or ends) end
  if lock.events then events.commit(call, lock) end
end
