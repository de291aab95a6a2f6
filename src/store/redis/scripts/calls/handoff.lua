-- SPDX-License-Identifier: Apache-2.0
-- apply.lua for a local handoff that the fast path may serve: a release, and the next waiter's acquire of the same key.
-- Replies as apply.lua does, or with the token alone if both were done and the time of the grant follows from that.
local calm = require('fast').calm
local clock = require('fast').clock
local others_first = require('fast').others_first
local acquire = require('fast').acquire
local release = require('fast').release
local general = require('general')
local watchers = require('watchers')

local command, state_key, key = redis.call, KEYS[STATE], KEYS[FIRST_LOCK]
local _, trailer, expected, owner, hold_field, ops_field, op, who, _, _, _, _, _, _, _, _,
  next_owner, next_hold_field, next_ops_field, next_op, terms, lease, note, _, _, others_wait =
  cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 2 + REQUEST_VALUES + 10, 0)
local now, now_text = clock()
local is_calm, audience = calm(expected, now)
local is_fast = is_calm and not (audience and watchers.of(audience, key))
local last_token = is_fast and tonumber(command('HGET', state_key, STATE_TOKEN))
local released, waits
if last_token then released, waits = release(key, owner, hold_field, ops_field, op, who, true) end
if released then
  local beside_others, token, text = (waits or others_wait or false) and others_first(key, now, trailer), nil, nil
  if beside_others ~= nil then
    token, text = acquire(key, now, now_text, last_token, next_owner, next_hold_field, next_ops_field, next_op, terms, lease,
      note, waits or others_wait)
  end
  if token then
    command('HSET', state_key, STATE_TOKEN, text)
    if not (beside_others or audience) and token < (now + 1 - TOKEN_EPOCH) * TOKENS_PER_MILLI then return token end
    return {audience and ANSWER_DONE_BESIDE_WATCHERS or ANSWER_DONE, now, ANSWER_RELEASED,
      beside_others and {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, token} or token}
  end
end
return general.run_all(is_calm, audience, now, now_text, released and ANSWER_RELEASED, released and waits)
