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

local key, packed, next_values = KEYS[FIRST_LOCK], ARGV[APPLY_REQUESTS], cmsgpack.unpack_limit
local at, trailer, expected = next_values(packed, 2, 0)
local now, now_text = clock()
local is_calm, audience = calm(expected, now)
local is_fast = is_calm and not (audience and watchers.of(audience, key))
local last_token = is_fast and tonumber(redis.call('HGET', KEYS[STATE], STATE_TOKEN))

-- The release.
local released, waits
if last_token then
  local next_at, owner, hold_field, ops_field, op, who = next_values(packed, REQUEST_VALUES, at)
  released, waits = release(key, owner, hold_field, ops_field, op, who, true)
  at = next_at
end
if not released then return general.run_all(is_calm, audience, now, now_text) end

-- The acquire.
local _, owner, hold_field, ops_field, op, terms, lease, note, others_wait = next_values(packed, REQUEST_VALUES, at)
local has_waiters = waits or others_wait or false
local beside_others = has_waiters and others_first(key, now, trailer)
local token, text
if beside_others ~= nil then
  token, text = acquire(key, now, now_text, last_token, owner, hold_field, ops_field, op, terms, lease, note, has_waiters)
end
if not token then return general.run_all(is_calm, audience, now, now_text, ANSWER_RELEASED, waits) end
redis.call('HSET', KEYS[STATE], STATE_TOKEN, text)

if not (beside_others or audience) and token < (now + 1 - TOKEN_EPOCH) * TOKENS_PER_MILLI then return token end
return {audience and ANSWER_DONE_BESIDE_WATCHERS or ANSWER_DONE, now, ANSWER_RELEASED,
  beside_others and {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, token} or token}
