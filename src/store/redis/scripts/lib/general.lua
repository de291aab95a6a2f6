-- SPDX-License-Identifier: Apache-2.0
-- Carries out any request of calls/apply.lua, whatever the lock contains. protocol/request_words.h has the arguments.
local acquire = require('acquire')
local contended = require('contended')
local ledger = require('ledger')
local pass_on = require('pass_on')
local queue = require('queue')
local reclaim = require('reclaim')
local release = require('release')
local state = require('state')
local watchers = require('watchers')

-- `is_calm` and `audience` come from calm() in fast.lua. Returns `call` (state.lua), or nil and the call's reply.
local function open(is_calm, audience, now, now_text, trailer)
  local _, cautious, daemon, _, _, _, marker = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], is_calm and 2 or 6, trailer)
  local call, reply
  if is_calm then
    call = state.new(KEYS[STATE], cautious, now, now_text)
  else
    call, reply = state.open(marker, cautious, now, now_text)
  end
  if not call then return nil, reply end
  if not call.grace or call.grace < 0 then return nil, {err = 'HOLDFAST ' .. KEYS[STATE] .. ' has an invalid number'} end
  call.daemon, call.is_calm = daemon, is_calm
  if audience then call.audience = audience end
  return call
end

-- Returns the request at this offset of the arguments, and the offset of the next. `is_plain`: it is exclusive, and its key
-- would expire with its lease.
local function decode(key, at)
  local next_at, owner, hold_field, _, op, terms, lease, note, others_wait, kind, queue_action, handoff, who_length, options =
    cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], REQUEST_VALUES, at)
  local request = {key = key, kind = kind, owner = owner, id = hold_field:sub(3), op = op, terms = terms, lease = lease,
    who = who_length and terms:sub(-who_length) or terms, note = note, queue = queue_action, others_wait = others_wait,
    handoff = handoff, mode = MODE_EXCLUSIVE, is_plain = not (options and (options.mode or options.delay))}
  if options then
    for name, value in next, options do request[name] = value end
  end
  return request, next_at
end

local function execute(call, request)
  local kind = request.kind
  if kind == OP_PASS_ON then return pass_on(call, request) end
  if kind == OP_RECLAIM then return reclaim(call, request) end
  if kind >= OP_RELEASE then return release(call, request) end
  local is_full = (request.queue >= QUEUE_ENQUEUE or request.place) and not queue.heartbeat(call)
  local is_fast = call.is_calm and kind == OP_ACQUIRE and request.queue >= QUEUE_ENQUEUE and request.is_plain
  local row = is_fast and contended(call, request) or acquire(call, request)
  local code = request.queue >= QUEUE_ENQUEUE and type(row) == 'table' and row[ROW_CODE]
  if code == ANSWER_BUSY and is_full then
    queue.pass_memory_limit()
    queue.heartbeat(call)
  end
  if code == ANSWER_BUSY or code == ANSWER_IN_GRACE then queue.enqueue(call, request.key, request, request.waited) end
  return row
end

local function failure_row(cause)
  local text = type(cause) == 'table' and cause.err or tostring(cause)
  -- The server reports the first three only for a script's first write.
  local untouched = text:find('READONLY', 1, true) or text:find('NOREPLICAS', 1, true) or text:find('MISCONF', 1, true)
    or text:find('^HOLDFAST ')
  return text:find('OOM', 1, true) and {ANSWER_OUT_OF_MEMORY} or {ANSWER_REFUSED, text, untouched and 0 or 1}
end

-- Notifies the waiters of a key. Returns `row`, with the reservation if one was made.
local function notify(call, key, row)
  local ok, with_reservation = pcall(queue.wake, call, key, row)
  if ok then return with_reservation end
  redis.pcall(WAKE, state.beside(call, CHANNEL_FREE, key), '')
  return row
end

-- Carries out the request at offset `at`. What the server refuses fails this request alone. With `wake`, the previous request
-- has left the notification of the key's waiters to this one. Returns the row, and `wake` and `at` for the next request.
local function run(call, key, wake, at)
  local request, next_at = decode(key, at)
  call.wake, call.wake_next = wake, nil
  if call.audience then watchers.of(call.audience, key) end -- the reply says so even if there is no event
  local ok, row = pcall(execute, call, request)
  if not ok then row = failure_row(row) end
  if call.wake then row = notify(call, key, row) end
  return row, call.wake_next, next_at
end

-- Stores the last token and returns the call's reply. `reply` has the rows after its first two cells.
-- `expected` is the value for calm() in fast.lua.
local function close(call, reply, expected)
  if call.new_token then
    local calm = (CLUSTER or call.grace > call.cautious) and ''
      or call.audience and expected .. '@' .. call.audience.ends or expected
    redis.call('HSET', KEYS[STATE], STATE_TOKEN, string.format(INT, call.token), STATE_CALM, calm)
    if CLUSTER and call.grace > 0 and call.grace + MAX_LEASE / 10 <= call.cautious then -- until then acquire.lua needs it
      redis.call('HSET', KEYS[STATE], STATE_GRACE, '0')
    end
    if call.reaps then ledger.reap(call.cautious, ENTRIES_PER_REAP) end
  end
  if call.audience then reply[1] = call.audience.concerned and ANSWER_DONE_AND_WATCHED or ANSWER_DONE_BESIDE_WATCHERS end
  return reply
end

-- All of that for a whole call. If the fast path has served the first request, `first_row` is its row.
local function run_all(is_calm, audience, now, now_text, first_row, wake)
  local at, trailer, expected = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 2, 0)
  local call, refusal = open(is_calm, audience, now, now_text, trailer)
  if not call then return refusal end
  local keys, reply = KEYS, {ANSWER_DONE, now, first_row}
  if first_row then at = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], REQUEST_VALUES, at) end
  for i = first_row and FIRST_LOCK + 1 or FIRST_LOCK, #keys do reply[i + 1], wake, at = run(call, keys[i], wake, at) end
  return close(call, reply, expected)
end

return {open = open, notify = notify, run = run, close = close, run_all = run_all}
