-- SPDX-License-Identifier: Apache-2.0
-- Carries out any request of calls/apply.lua, whatever the lock contains. protocol/request_words.h has the arguments.
local state = require('state')

-- `is_calm` is the result of calm() in fast.lua. Returns `call` (state.lua), or nil and the call's reply.
local function open(is_calm, now, now_text)
  local packed = ARGV[APPLY_REQUESTS]
  local first, trailer, expected = cmsgpack.unpack_limit(packed, 2, 0)
  local _, daemon, _, _, _, marker = cmsgpack.unpack_limit(packed, is_calm and 1 or 5, trailer)
  local call, reply
  if is_calm then
    call = state.new(KEYS[STATE], now, now_text)
    call.token = tonumber(redis.call('HGET', KEYS[STATE], STATE_TOKEN) or 0)
  else
    call, reply = state.open(marker, now, now_text)
    if not call then return nil, reply end
  end
  if not (call.grace and call.token and call.grace >= 0 and call.token >= 0 and call.token <= MAX_TOKEN) then
    return nil, {err = 'HOLDFAST ' .. KEYS[STATE] .. ' has an invalid number'}
  end
  call.daemon, call.stored_token, call.first = daemon, call.token, first
  call.calm = not (CLUSTER or call.watched or call.grace > now) and expected or ''
  return call
end

local function execute(call, request)
  local kind = request.kind
  if kind == OP_PASS_ON then return require('pass_on')(call, request) end
  if kind == OP_RECLAIM then return require('reclaim')(call, request) end
  if kind >= OP_RELEASE then return require('release')(call, request) end
  if request.queue >= QUEUE_ENQUEUE or request.place then require('queue').heartbeat(call) end
  local row = require('acquire')(call, request)
  local refused = type(row) == 'table' and (row[ROW_CODE] == ANSWER_BUSY or row[ROW_CODE] == ANSWER_IN_GRACE)
  if refused and request.queue >= QUEUE_ENQUEUE then require('queue').enqueue(call, request.key, request, request.waited) end
  return row
end

-- Returns the request's row. What the server refuses fails this request alone. With `wake`, the previous request has left
-- the notification of the key's waiters to this one. The second result is `wake` for the next.
local function run(call, key, wake, owner, hold_field, _, op, terms, lease, note, kind, queue, others_wait, handoff, options)
  local request = {key = key, kind = kind, owner = owner, id = hold_field:sub(3), op = op, terms = terms, lease = lease,
    who = kind < OP_RELEASE and terms:match(WHO_PATTERN) or terms, note = note, queue = queue, others_wait = others_wait,
    handoff = handoff, mode = MODE_EXCLUSIVE}
  if options then
    for name, value in pairs(options) do request[name] = value end
  end
  call.wake, call.wake_next = wake, nil
  local ok, row = pcall(execute, call, request)
  if not ok then
    local text = type(row) == 'table' and row.err or tostring(row)
    -- The server reports these only for a script's first write.
    local untouched = text:find('READONLY', 1, true) or text:find('NOREPLICAS', 1, true) or text:find('MISCONF', 1, true)
    row = text:find('OOM', 1, true) and {ANSWER_OUT_OF_MEMORY} or {ANSWER_REFUSED, text, untouched and 0 or 1}
  end
  if call.wake then
    local woken, with_reservation = pcall(require('queue').wake, call, key, row)
    if woken then row = with_reservation else redis.pcall(WAKE, call.beside(CHANNEL_FREE, key), '') end
  end
  return row, call.wake_next
end

-- Stores the last token, publishes the events, and returns the call's reply. `reply` has the rows after its first two cells.
local function close(call, reply)
  if call.token ~= call.stored_token then
    redis.call('HSET', KEYS[STATE], STATE_TOKEN, string.format(INT, call.token), STATE_CALM, call.calm)
  end
  if call.events then require('events').publish(call) end
  reply[1], reply[2] = call.watched and ANSWER_DONE_AND_WATCHED or ANSWER_DONE, call.now
  return reply
end

-- All of that for a whole call. If the fast path has served the first request, `first_row` is its row.
local function run_all(is_calm, now, now_text, first_row, wake)
  local call, refusal = open(is_calm, now, now_text)
  if not call then return refusal end
  local packed, at, reply = ARGV[APPLY_REQUESTS], call.first, {ANSWER_DONE, now, first_row}
  for i = FIRST_LOCK, #KEYS do
    local next_at, owner, hold_field, ops_field, op, terms, lease, note, kind, queue, others_wait, handoff, options =
      cmsgpack.unpack_limit(packed, REQUEST_VALUES, at)
    at = next_at
    if not reply[i + 1] then
      reply[i + 1], wake = run(call, KEYS[i], wake, owner, hold_field, ops_field, op, terms, lease, note, kind, queue,
        others_wait, handoff, options)
    end
  end
  return close(call, reply)
end

return {open = open, run = run, close = close, run_all = run_all}
