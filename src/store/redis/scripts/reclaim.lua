-- SPDX-License-Identifier: Apache-2.0
-- Restores a hold after a data loss. operation::Reclaim in src/base/store_types.h has the rules.
local grant = require('grant')
local ledger = require('ledger')
local locks = require('lock')
local modes = require('modes')
local ops = require('ops')
local replies = require('replies')
local save = require('save')
local state = require('state')

local function token_of(lock, hold) return lock.mode == MODE_PERMIT and hold.number or tonumber(lock.token) or 0 end

-- The hold is there, but its data may be older than some of the ops that the request's count includes.
local function catch_up(lock, hold, request)
  local missing = {}
  for op in string.gmatch(request.ops or '', '[^\31]+\31') do
    if not ops.contains(hold, op) then missing[#missing + 1] = op end
  end
  for _, op in ipairs(missing) do ops.add(hold, op, hold.id) end
  if #missing > 0 then hold.count, hold.changed, lock.changed = math.max(hold.count, request.count), true, true end
end

-- Nobody knows which of the stored permits have ended, so a reclaim may overfill a semaphore.
local function has_room(lock, request)
  local same_mode = request.mode == lock.mode and not modes.has_other_limit(lock, request)
  if locks.count(lock, request.owner) > 0 then return same_mode or request.mode == MODE_SHARED and lock.mode == MODE_EXCLUSIVE end
  return same_mode and (lock.mode == MODE_PERMIT or lock.mode == MODE_SHARED and modes.has_room(lock))
end

local function has_newer(lock, token)
  for _, hold in ipairs(lock.holds) do
    if token_of(lock, hold) >= token then return true end
  end
  return lock.foreign
end

-- Returns the row, and the lock to save.
local function reclaim(call, lock, request)
  local hold, position, superseded = locks.find(lock, request.owner, request.who)
  if hold and hold.who ~= request.who then hold.who, hold.changed, lock.changed = request.who, true, true end
  if hold and hold.id == request.id then
    if call.grace > call.now then catch_up(lock, hold, request) end
    return replies.granted(call, lock, hold, true), lock
  end
  if superseded or call.grace <= call.now then return replies.gone(lock, request.owner), lock end
  if lock.vanished and request.mode ~= MODE_EXCLUSIVE then -- a record of this hold alone would hide the others
    ledger.write(call, lock.key, math.max(lock.kept_until, call.now + request.lease + (request.delay or 0)))
    return replies.gone(lock, request.owner), lock
  end
  -- A session has one hold of a key at a time, so another one has ended since. Readers share a token, though, and a
  -- sessionless reclaim may be of a hold that was released through another daemon.
  local lead = hold and lock.mode ~= MODE_EXCLUSIVE and request.token - token_of(lock, hold)
  if lead and (lead > 0 or lead == 0 and request.who:byte(-1) ~= 31) then
    locks.remove(call, lock, position, math.max(hold.min_hold_end, call.now + hold.delay), EVENT_LOST, LOST_BY_STORE)
    return reclaim(call, lock, request)
  end
  if hold or not has_room(lock, request) or not lock.foreign and locks.ends(lock) <= call.cautious then
    if lock.unread then return reclaim(call, locks.read(call, lock.key), request) end
    if has_newer(lock, request.token) then return replies.gone(lock, request.owner), lock end
    lock = grant.restart(call, lock, request)
    lock.announce = true -- waiters may have marked the lost lock
  end
  local restored, refusal = grant.add_hold(call, lock, request, request.token)
  if not restored then return refusal, lock end
  grant.add_count(call, lock, request, restored)
  restored.count, restored.ops = request.count, request.ops or request.op
  if request.token > call.token then call.token, call.new_token = request.token, true end
  if token_of(lock, restored) < request.token and lock.mode ~= MODE_PERMIT then
    lock.token, lock.new_token = string.format(INT, request.token), true
  end
  return replies.granted(call, lock, restored, true), lock
end

return function(call, request)
  call.token = state.last_token(call) -- before anything is written, because it may fail
  local stored = locks.read(call, request.key, request.owner, request.id)
  if not stored then return {ANSWER_NO_LOCK} end
  local row, lock = reclaim(call, stored, request)
  if lock.changed then save(call, lock) end
  if row[1] == ANSWER_GRANTED and call.grace > call.cautious then ledger.restore(call, lock.key) end
  return row
end
