-- SPDX-License-Identifier: Apache-2.0
-- An acquire, probe, replay or takeover by an owner that holds the key. `hold` is its hold in the request's session, or nil.
local locks = require('lock')
local modes = require('modes')
local ops = require('ops')
local replies = require('replies')
local save = require('save')

-- Returns the row for a request that adds no count, or nil.
local function without_count(call, lock, request, hold)
  local repeated = hold and ops.contains(hold, request.op)
  if request.kind == OP_REPLAY or request.kind == OP_TAKE_OVER then
    if not repeated and hold.id ~= request.id then return replies.gone(lock, request.owner) end
    return replies.granted(call, lock, hold, true)
  elseif repeated then
    if not ops.belongs_to(hold, request.op, request.id) then -- two attempts now rely on it, so neither may undo it
      ops.replace(hold, request.op, request.op .. '\30\31')
      hold.changed, lock.changed = true, true
    end
    return replies.granted(call, lock, hold, true)
  end
  if request.refuse_reentry then return {ANSWER_REENTRY_REFUSED} end
  local same_mode = request.mode == lock.mode and not modes.has_other_limit(lock, request)
  local reads_own = request.mode == MODE_SHARED and lock.mode == MODE_EXCLUSIVE
  if not same_mode and not reads_own then return {ANSWER_MODE_REFUSED, lock.mode, lock.limit} end
  if locks.count(lock, request.owner) >= MAX_COUNT then return {ANSWER_TOO_MANY_COUNTS} end
end

-- Returns nil if the request adds a count.
return function(call, lock, request, hold)
  -- The greater epoch fences out the session's previous daemon.
  if hold and hold.who ~= request.who then hold.who, hold.changed, lock.changed = request.who, true, true end
  local row = without_count(call, lock, request, hold)
  if row and lock.changed then save(call, lock) end
  return row
end
