-- SPDX-License-Identifier: Apache-2.0
-- Acquire, probe, replay and take over. src/base/store_types.h states what each does.
local grant = require('grant')
local index = require('index')
local locks = require('lock')
local modes = require('modes')
local ops = require('ops')
local queue = require('queue')
local reenter = require('reenter')
local replies = require('replies')
local save = require('save')
local state = require('state')

-- `first` is the daemon whose waiter may join instead. `retry_at` is when the request may succeed beside the holders.
local function refuse(call, lock, request, first, retry_at)
  -- Another program's lock is polled instead, because that program may count its fields. So is a key without a record.
  if request.queue >= QUEUE_WAIT and request.kind == OP_ACQUIRE and (lock.holds[1] or not (lock.foreign or lock.vanished)) then
    if not lock.waits then queue.mark(lock.key, FIELD_WAITS, '1') end
    lock.announce = true
    if request.mode ~= lock.mode and lock.mode ~= MODE_EXCLUSIVE then
      queue.mark(lock.key, FIELD_WRITER, string.format(INT, call.now + WRITER_PATIENCE))
    end
  end
  if lock.changed then save(call, lock) end -- after the marks, because it may let the key expire
  local needs_one = request.mode == MODE_PERMIT and lock.mode == MODE_PERMIT
  local free_at = first and call.now + CLAIM_TIME or needs_one and modes.first_free(call, lock) or locks.ends(lock)
  if retry_at then free_at = math.min(free_at, retry_at) end
  local holds = lock.unread and index.page(call, lock, MAX_HOLDERS, '') or lock.holds
  return {ANSWER_BUSY, free_at < NEVER and state.left(call, free_at) or -1,
    replies.holders(call, lock, holds, lock.foreign, MAX_HOLDERS), lock.mode, first or lock.reserved or ''}
end

-- Only reclaims and a lowered limit overfill a semaphore.
local function is_overfull(lock) return lock.mode == MODE_PERMIT and not modes.has_room(lock, lock.limit + 1) end

local function is_sessionless(request) return request.who:byte(-1) == 31 end

-- A hold that is older than a data loss may have been released, and its key granted again with a greater token. A full grace
-- period outlasts such a hold, but the roster ends that period early, and extends the hold to about its full end.
-- Returns nil if the request may rely on the lock's holds, and otherwise when to ask again.
local function in_doubt_until(call, lock, request, own_hold)
  -- The daemon's word can rest on a delayed ping, so for a surplus permit only its session's own request counts.
  local is_own = own_hold and not is_sessionless(request)
  if (request.owner_holds or request.vouched) and (is_own or not is_overfull(lock)) then return nil end
  local protected, opening, span, extended = unpack(
    redis.call('HMGET', call.state_key, STATE_PROTECTED, STATE_OPENING, STATE_MAX_LEASE, STATE_EXTENDED))
  local seconds, micros = string.match(opening or '', '^(%d+)%.(%d+)$')
  if not seconds then return nil end
  protected, span = tonumber(protected) or 0, tonumber(span) or MAX_LEASE
  local lost_at = seconds * 1000 + math.floor(micros / 1000)
  local was_full = call.grace > lost_at + span / 2
  local extended_to = was_full and lost_at + span + math.floor(span / 20) or tonumber(extended) or 0
  local doubts_all = protected > call.cautious or is_overfull(lock)
  if not doubts_all and call.now > extended_to then return nil end
  local ends
  for _, hold in ipairs(not lock.holds[1] and lock.unread and index.page(call, lock, MAX_HOLDERS, '') or lock.holds) do
    if lock.mode ~= MODE_PERMIT or hold.owner == request.owner then
      if hold.granted >= lost_at or not doubts_all and hold.deadline > extended_to then return nil end
      ends = math.max(ends or 0, hold.deadline)
    end
  end
  return ends and math.min(ends, call.now + 1000) -- the holder's next ping may settle it
end

-- Whether a request that adds no count could still revive a released hold. A session's daemon replays only what it serves,
-- but any daemon accepts a sessionless retry. The hold's own id marks a daemon that is still in its first attempt.
local function may_revive(lock, request, hold, replays)
  if not is_sessionless(request) then return not replays and is_overfull(lock) end
  return hold and ops.contains(hold, request.op) and (replays or hold.id ~= request.id) or is_overfull(lock)
end

-- Grants the request under a token that the lock has already.
local function share_token(call, lock, request, hold)
  local doubt = in_doubt_until(call, lock, request, hold)
  if doubt then return refuse(call, lock, request, nil, doubt) end
  return grant.add(call, lock, request, hold)
end

-- For a request that has room beside the holders.
local function join(call, lock, request)
  local first, place
  if request.place then first, place = queue.first(call, lock.key) end
  local is_next = first == call.daemon and place == request.place -- then a waiting writer came later
  if not is_next and (lock.writer_until or 0) > call.now then return refuse(call, lock, request) end
  if not request.place and request.mode == MODE_PERMIT and request.queue >= QUEUE_ENQUEUE then
    first = queue.starving(call, lock.key)
  end
  if first and first ~= call.daemon then return refuse(call, lock, request, first) end
  if request.mode ~= MODE_PERMIT then return share_token(call, lock, request) end
  if request.own_limit and request.limit ~= lock.limit then lock.limit, lock.new_limit = request.limit, true end
  return grant.add(call, lock, request)
end

-- For an owner that does not hold the key.
local function take(call, lock, request)
  local claims = lock.reserved == call.daemon and lock.kept_until > call.now and (request.queue >= QUEUE_ENQUEUE or request.place)
  if request.kind == OP_PROBE and not locks.is_held(lock) then return {ANSWER_BUSY, -1, {}, MODE_EXCLUSIVE, ''} end
  if claims or not (lock.holds[1] or lock.foreign) and locks.ends(lock) <= call.cautious then
    local first = request.place and not claims and queue.first(call, lock.key)
    if not first or first == call.daemon then return grant.start(call, lock, request) end
    if lock.stored then save(call, lock) end
    call.wake = true
    return {ANSWER_BUSY, -1, {}, MODE_EXCLUSIVE, ''}
  end
  if request.mode == MODE_EXCLUSIVE or request.mode ~= lock.mode then return refuse(call, lock, request) end
  if modes.has_other_limit(lock, request) then return {ANSWER_MODE_REFUSED, lock.mode, lock.limit} end
  if request.kind == OP_ACQUIRE and modes.has_room(lock, request.limit) then return join(call, lock, request) end
  return refuse(call, lock, request)
end

return function(call, request)
  -- Also for a stored holder: restored data may be older than its release.
  if call.grace > call.cautious and request.kind ~= OP_TAKE_OVER and not request.vouched then
    return {ANSWER_IN_GRACE, state.left(call, call.grace)}
  end
  local lock = locks.read(call, request.key, request.owner, request.id)
  if not lock then return {ANSWER_NO_LOCK} end
  local hold, _, superseded = locks.find(lock, request.owner, request.who)
  local replays = request.kind == OP_REPLAY or request.kind == OP_TAKE_OVER
  if superseded or replays and not hold then return replies.gone(lock, request.owner) end
  local holds_key = hold or lock.fields[request.owner] and locks.count(lock, request.owner) > 0
  if not holds_key then return take(call, lock, request) end
  local doubt = may_revive(lock, request, hold, replays) and in_doubt_until(call, lock, request, hold)
  if doubt then return refuse(call, lock, request, nil, doubt) end
  return reenter(call, lock, request, hold) or share_token(call, lock, request, hold)
end
