-- SPDX-License-Identifier: Apache-2.0
-- Carries out acquires, releases and changes to wait queues, in order.
-- KEYS: STATE, then the lock of each request. ARGV: APPLY_REQUESTS (protocol/request_words.h).
-- Replies a code, the time, and a row for each request. The code is ANSWER_DONE_AND_WATCHED if one of the locks is watched,
-- ANSWER_DONE_BESIDE_WATCHERS if only others are, and else ANSWER_DONE. If the marker has changed, it does nothing, and
-- replies ANSWER_NEW_INCARNATION, the time, and the ms of grace period left.
local calm = require('fast').calm
local clock = require('fast').clock
local others_first = require('fast').others_first
local acquire = require('fast').acquire
local release = require('fast').release
local general = require('general')
local watchers = require('watchers')

local keys, packed, next_values = KEYS, ARGV[APPLY_REQUESTS], cmsgpack.unpack_limit
local at, trailer, expected = next_values(packed, 2, 0)
local now, now_text = clock()
local is_calm, audience = calm(expected, now)
local last_token = is_calm and tonumber(redis.call('HGET', keys[STATE], STATE_TOKEN))
local may_be_fast, reply = last_token, {audience and ANSWER_DONE_BESIDE_WATCHERS or ANSWER_DONE, now}
local call -- of the general path, once a request needs it
local token_text -- of the fast path's last grant
local wake -- the previous request released this key for a handoff, and has not notified its waiters

for i = FIRST_LOCK, #keys do
  local key, row = keys[i], nil
  local next_at, owner, hold_field, ops_field, op, terms, lease, note, others_wait, kind, queue, handoff, _, options =
    next_values(packed, REQUEST_VALUES, at)
  local is_fast = may_be_fast and not (audience and watchers.of(audience, key))
  if is_fast and kind == OP_ACQUIRE and queue < QUEUE_DEQUEUE and not options and redis.pcall('EXISTS', key) == 0 then
    local waits = others_wait or wake or false
    local beside_others = waits and others_first(key, now, trailer)
    if beside_others ~= nil then
      local token, text = acquire(key, now, now_text, last_token, owner, hold_field, ops_field, op, terms, lease, note, waits)
      if token then last_token, token_text, wake = token, text, nil end
      row = token and beside_others and {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, token} or token
    end
  elseif is_fast and (kind == OP_RELEASE or kind == OP_RELEASE_HOLD and not options) then
    local released, waits = release(key, owner, hold_field, ops_field, op, terms, handoff)
    if released then row, wake = ANSWER_RELEASED, waits end
  end
  if not row then
    local refusal
    if not call then call, refusal = general.open(is_calm, audience, now, now_text, trailer) end
    if not call then return refusal end
    call.token = last_token
    row, wake = general.run(call, key, wake, at)
    last_token = call.token
  end
  reply[i + 1], at = row, next_at
end
if token_text then redis.call('HSET', keys[STATE], STATE_TOKEN, token_text) end
if not call then return reply end
call.token = last_token
return general.close(call, reply, expected)
