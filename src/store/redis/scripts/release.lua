-- SPDX-License-Identifier: Apache-2.0
-- Releases one count of a hold, or the whole hold, or undoes an acquire. src/base/store_types.h states what each does.
local locks = require('lock')
local ops = require('ops')
local replies = require('replies')
local save = require('save')

-- Takes the request's counts off the hold. Returns whether there is anything to do, or nil if the op is another attempt's.
local function subtract(hold, request)
  local kind, op = request.kind, request.op
  if kind == OP_RELEASE_HOLD then
    hold.count = 0
    return true
  end
  local remembered = ops.contains(hold, op)
  if kind == OP_UNDO then
    if not remembered then return false end
    if not ops.belongs_to(hold, op, request.id) then return nil end
    if hold.count == 1 and hold.id ~= request.id and tonumber(hold.who:match('^%d+')) > 1 then return nil end
    ops.replace(hold, op, '\31') -- the entry stays, so that a full list still shows that it may have dropped some
  elseif remembered or kind == OP_RELEASE_AGAIN and ops.count(hold) >= OPS_PER_HOLD then
    return false
  elseif hold.count > 1 then
    ops.add(hold, op, hold.id)
  end
  hold.count, hold.changed = hold.count - 1, true
  return true
end

return function(call, request)
  local kind, owner, now = request.kind, request.owner, call.now
  local lock = locks.read(call, request.key, owner, request.id)
  if not lock then return {ANSWER_NO_LOCK} end
  -- An acquire whose reply was lost does not know which hold it joined.
  local hold, position = locks.find(lock, owner, request.who, kind ~= OP_UNDO and request.id or nil)
  if not hold then
    if lock.changed then save(call, lock) end
    return replies.gone(lock, owner)
  end
  local subtracted = subtract(hold, request)
  if not subtracted then
    return {ANSWER_RELEASED, locks.count(lock, owner), hold.count, 0, 0, '', subtracted == false and 1 or 0}
  end
  local kept_until = kind ~= OP_UNDO and hold.min_hold_end > hold.granted and hold.min_hold_end or 0
  if kind == OP_RELEASE_HOLD and hold.delay > 0 or request.timed_out then kept_until = math.max(kept_until, now + hold.delay) end
  lock.keeps_expiry = hold.count > 0 and not lock.changed
  if hold.count == 0 then
    local event = kind == OP_UNDO and EVENT_UNDONE or kind == OP_RELEASE_HOLD and EVENT_LOST or EVENT_RELEASED
    locks.remove(call, lock, position, kept_until, event, event == EVENT_LOST and LOST_BY_SESSION or 0)
  end
  save(call, lock)
  -- In a local handoff the next request takes the key, and notifies the waiters if it does not.
  if request.handoff then call.wake, call.wake_next = false, call.wake end
  local left = locks.count(lock, owner)
  if left > 0 or lock.mode ~= MODE_PERMIT and locks.is_held(lock) then return {ANSWER_RELEASED, left, hold.count, 0, 0, '', 0} end
  if lock.mode ~= MODE_PERMIT then kept_until = lock.kept_until end
  return kept_until > now and {ANSWER_RELEASED, 0, 0, 0, kept_until - now, '', 0} or ANSWER_RELEASED
end
