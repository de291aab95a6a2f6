-- SPDX-License-Identifier: Apache-2.0
-- A key's wait queue, which all daemons share. An entry is a daemon's name, byte 31, and a number: that of a FIFO waiter,
-- or 0 for all of the daemon's barging waiters. The hash `call.alive` has each daemon's last heartbeat, negated if it has
-- failed to claim a key since.
local ledger = require('ledger')
local state = require('state')

-- A full server lets a script go on once that has written, and a deletion counts. Waiters for a busy key use this, or daemons
-- that hand the key on locally would never hear of them. What they write is small and expires.
local function pass_memory_limit() redis.pcall('HDEL', KEYS[STATE], '') end

-- Sets a field of a busy lock on a waiter's behalf.
local function mark(key, field, value)
  if type(redis.pcall('HSET', key, field, value)) == 'number' then return end
  pass_memory_limit()
  redis.pcall('HSET', key, field, value)
end

-- The hash's expiry is extended with each entry, and by calls/beat.lua for as long as a daemon has some. Returns whether the
-- server took the write.
local function heartbeat(call)
  local added = redis.pcall('HSET', call.alive, call.daemon, call.now_text)
  if added == 1 then redis.pcall('PEXPIRE', call.alive, QUEUE_EXPIRY_TEXT) end
  return added == 0 or added == 1
end

-- Adds the request's entry unless it is there: at the end, or in front of those that have waited less.
local function enqueue(call, key, request, waited)
  local queue, since = state.beside(call, PREFIX_QUEUE, key), call.now - (waited or 0)
  local last = redis.call('ZRANGE', queue, '-1', '-1', 'WITHSCORES')[2]
  if last and not waited then since = math.max(since, last + 1) end
  redis.pcall('ZADD', queue, 'NX', string.format(INT, since), call.daemon .. '\31' .. (request.place or '0'))
  redis.call('PEXPIRE', queue, QUEUE_EXPIRY_TEXT)
  redis.pcall('PEXPIRE', call.alive, QUEUE_EXPIRY_TEXT)
end

-- Calls visit(daemon, number) for up to `most` entries from the head. It returns 'drop' to remove the entry, and 'stop'
-- to end the scan. Returns how many of the visited entries are left.
local function scan(queue, most, visit)
  local entries, dropped, seen = redis.call('ZRANGE', queue, '0', '19'), nil, 0
  while seen < most and entries[seen % 20 + 1] do
    local entry = entries[seen % 20 + 1]
    local verdict = visit(entry:match('^([^\31]*)\31?(%d*)'))
    seen = seen + 1
    if verdict == 'stop' then break end
    if verdict == 'drop' then
      dropped = dropped or {}
      dropped[#dropped + 1] = entry
    end
    if seen % 20 == 0 then entries = redis.call('ZRANGE', queue, string.format(INT, seen), string.format(INT, seen + 19)) end
  end
  if not dropped then return seen end
  state.each('ZREM', queue, dropped)
  return seen - #dropped
end

-- first() for a queue whose head is dead or is being passed over.
local function first_alive(call, queue)
  local heard, found, place = {}, nil, nil
  scan(queue, 1000, function(daemon, number)
    heard[daemon] = heard[daemon] or tonumber(redis.call('HGET', call.alive, daemon)) or 0
    if math.abs(heard[daemon]) + DAEMON_SILENCE <= call.now then return 'drop' end
    if heard[daemon] > 0 then found, place = daemon, number end
    return found and 'stop'
  end)
  return found, place
end

-- Returns the daemon whose turn it is and its entry's number, or nil. Entries of dead daemons are removed on the way.
local function first(call, key)
  local queue = state.beside(call, PREFIX_QUEUE, key)
  local head = redis.call('ZRANGE', queue, '0', '0')[1]
  if not head then return nil end
  local daemon, place = head:match('^([^\31]*)\31?(%d*)')
  if (tonumber(redis.call('HGET', call.alive, daemon)) or 0) + DAEMON_SILENCE > call.now then return daemon, place end
  return first_alive(call, queue)
end

-- Returns the daemon whose turn it is, if it has waited so long that barging waiters must leave it the next permit.
local function starving(call, key)
  local daemon, place = first(call, key)
  local since = daemon and redis.call('ZSCORE', state.beside(call, PREFIX_QUEUE, key), daemon .. '\31' .. place)
  return since and since + BARGING_PATIENCE <= call.now and daemon
end

-- Updates the queue for a grant. Returns whether another daemon is first in it now. `is_fifo_turn`: a FIFO request has
-- added an owner.
local function after_grant(call, key, request, is_fifo_turn)
  local queue = state.beside(call, PREFIX_QUEUE, key)
  if request.queue >= QUEUE_DEQUEUE then
    redis.call('ZREM', queue, call.daemon .. '\31' .. (request.place or '0'))
  elseif redis.call('EXISTS', queue) == 0 then
    return false
  end
  if request.queue == QUEUE_REQUEUE then enqueue(call, key, request) end
  -- A daemon serves its FIFO waiters in order, so its earlier entries are left over.
  local left = is_fifo_turn and scan(queue, 500, function(daemon, number)
    if daemon ~= call.daemon or number == '0' or number == '' then return nil end
    return number + 0 <= request.place + 0 and 'drop' or 'stop'
  end)
  local daemon = left ~= 0 and first(call, key)
  return daemon and daemon ~= call.daemon
end

-- Notifies the waiters of a key. If it is free, it is first reserved for the daemon whose turn it is, and only that one is
-- notified. `row` answers the request that led here. Returns it, with the reservation.
local function wake(call, key, row)
  local code, channel = type(row) == 'table' and row[ROW_CODE] or row, state.beside(call, CHANNEL_FREE, key)
  local can_report = code == ANSWER_BUSY or code == ANSWER_RELEASED
  local daemon = can_report and call.grace <= call.now and redis.call('EXISTS', key) == 0 and first(call, key)
  if daemon and ledger.taken_until(call, key) then daemon = nil end -- a reservation would hide that
  local claim_by = daemon and string.format(INT, call.now + CLAIM_TIME)
  if not daemon or redis.pcall('HSET', key, FIELD_KEPT, claim_by, FIELD_RESERVED, daemon, FIELD_WAITS, '1') ~= 3 then
    redis.pcall(WAKE, channel, '')
    return row
  end
  if redis.pcall('PEXPIREAT', key, claim_by) ~= 1 then redis.call('DEL', key) end -- it would never expire
  -- The reply notifies the releasing daemon. Older releases listen only on the channel of the key.
  if code == ANSWER_BUSY or daemon ~= call.daemon then
    if redis.pcall(WAKE, channel .. '\31' .. daemon, daemon) ~= 1 then redis.pcall(WAKE, channel, daemon) end
  end
  if code == ANSWER_BUSY then return {ANSWER_BUSY, CLAIM_TIME, {}, MODE_EXCLUSIVE, daemon} end
  return {ANSWER_RELEASED, 0, 0, 0, CLAIM_TIME, daemon, 0}
end

return {pass_memory_limit = pass_memory_limit, mark = mark, heartbeat = heartbeat, enqueue = enqueue, scan = scan, first = first,
  starving = starving, after_grant = after_grant, wake = wake}
