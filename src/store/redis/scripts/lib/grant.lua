-- SPDX-License-Identifier: Apache-2.0
-- What an acquire or a reclaim does to a lock, once it is known to succeed.
local events = require('events')
local locks = require('lock')
local ops = require('ops')
local queue = require('queue')
local record = require('record')
local replies = require('replies')
local save = require('save')
local state = require('state')

-- Tokens follow the clock, so they keep increasing after a data loss.
local function next_token(call)
  local last, by_clock = state.last_token(call), (call.now - TOKEN_EPOCH) * TOKENS_PER_MILLI
  if last >= MAX_TOKEN then error({err = 'the fencing tokens are exhausted'}) end
  call.token, call.new_token = by_clock > last and by_clock <= MAX_TOKEN and by_clock or last + 1, true
  call.reaps = call.reaps or call.token % GRANTS_PER_REAP == 0
  return call.token
end

-- Deletes what is stored. Returns an empty lock in the request's mode.
local function restart(call, lock, request)
  for i = #lock.holds, 1, -1 do locks.remove(call, lock, i, 0, EVENT_LOST, LOST_BY_STORE) end
  if lock.indexed then
    redis.call('UNLINK', lock.key, state.beside(call, PREFIX_INDEX, lock.key))
  elseif lock.stored then
    redis.call('DEL', lock.key)
  end
  if lock.events then events.commit(call, lock) end
  -- Waiters that were due a notification get it now if they may join, and else with the next release.
  local waits = call.wake or lock.waits or lock.mode == MODE_PERMIT
  call.wake = waits and request.mode ~= MODE_EXCLUSIVE
  local empty = lock.stored and locks.new(lock.key) or lock
  empty.mode, empty.limit, empty.announce = request.mode, request.limit or 0, waits
  return empty
end

-- Adds a hold without a count, under `token` or the next one unless it joins an ownership. Returns the hold, or nil and a row.
local function add_hold(call, lock, request, token)
  local holds, number, own, in_use = lock.holds, nil, 0, false
  for i = 1, #holds do
    in_use = in_use or holds[i].id == request.id
    if holds[i].owner == request.owner then number, own = holds[i].number, own + 1 end
  end
  if own >= MAX_HOLDS_OF_OWNER or #holds + (lock.unread and lock.unread.holds or 0) >= MAX_HOLDS then
    return nil, {ANSWER_TOO_MANY_HOLDS}
  end
  if in_use then return nil, {ANSWER_HOLD_ID_IN_USE} end
  if lock.mode == MODE_PERMIT then
    number = number or token or next_token(call)
  elseif not lock.token or not locks.is_held(lock) then
    local open = lock.mode == MODE_SHARED and request.will_agree and string.char(TOKEN_IS_OPEN) or ''
    lock.token, lock.new_token = open .. string.format(INT, token or next_token(call)), true
  end
  local lease, max_hold, min_hold = request.terms:match(TERMS_PATTERN)
  local hold = {id = request.id, owner = request.owner, who = request.who, count = 0, granted = call.now,
    granted_text = call.now_text, deadline = 0, max_hold_end = max_hold ~= '0' and call.now + max_hold or NEVER,
    min_hold_end = min_hold == '0' and call.now or call.now + min_hold, delay = request.delay or 0, ops = '',
    note = request.note, changed = true, number = lock.mode ~= MODE_EXCLUSIVE and (number or 0) or nil}
  if request.age then
    hold.granted = call.now - request.age
    hold.granted_text = string.format(INT, hold.granted)
    if min_hold == '0' then hold.min_hold_end = hold.granted end
  end
  -- The daemon expects this form of a lone hold's record, which lets it renew by the fast path.
  if not lock.stored and lease:byte() == ENDS_WITH_KEY then hold.key_bound = call.now + lease end
  holds[#holds + 1], lock.grows = hold, own == 0
  return hold
end

-- Adds a count, and at least the requested lease.
local function add_count(call, lock, request, hold)
  hold.count, lock.changed = hold.count + 1, true
  record.extend(hold, call.now + request.lease)
  if lock.mode ~= MODE_EXCLUSIVE then return end
  -- An exclusive lock has one release delay, the greatest of its holds.
  local holds = lock.holds
  local delay = request.delay and math.max(request.delay, holds[1].delay) or holds[1].delay
  for i = 1, #holds do holds[i].delay = delay end
end

-- Grants the request one more count of `hold`, or a new hold. Returns the row.
local function add(call, lock, request, hold)
  local first = not (hold or locks.is_held(lock))
  if hold then
    ops.add(hold, request.op, request.id)
  else
    local refusal
    hold, refusal = add_hold(call, lock, request)
    if not hold then return refusal end
    hold.ops = request.op
  end
  local is_new = hold.count == 0
  add_count(call, lock, request, hold)
  if is_new and call.audience and not request.silent then
    events.note(call, lock, EVENT_GRANTED, hold, hold.deadline - call.now, first)
  end
  lock.announce = lock.announce or is_new and request.others_wait
  save(call, lock)

  -- A re-entry is not a turn, so it only has to make sure that the release is announced.
  local skips_queue = not is_new and lock.waits and request.queue < QUEUE_DEQUEUE and not request.place
  local is_fifo_turn = request.place and (first or locks.count(lock, request.owner) == 1)
  local others_first = not skips_queue and queue.after_grant(call, lock.key, request, is_fifo_turn)
  if others_first and not lock.waits and redis.call('EXISTS', lock.key) == 1 then -- a tiny max hold may be over
    redis.pcall('HSET', lock.key, FIELD_WAITS, '1')
  end
  if first and lock.mode == MODE_EXCLUSIVE then -- the daemon knows the rest of this row
    return others_first and {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, call.token} or call.token
  end
  local is_turn = others_first and locks.count(lock, request.owner) == 1
  local row = replies.granted(call, lock, hold, false, is_turn)
  -- Other daemons' waiters may join, even if they are not first.
  if row[GRANTED_MORE_FIT] == 1 and (is_turn or others_first and request.queue >= QUEUE_DEQUEUE) then call.wake = true end
  return row
end

-- Starts a new ownership of a key that is free, or reserved for this daemon.
local function start(call, lock, request) return add(call, restart(call, lock, request), request) end

return {start = start, restart = restart, add_hold = add_hold, add_count = add_count, add = add}
