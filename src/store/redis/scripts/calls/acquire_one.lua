-- SPDX-License-Identifier: Apache-2.0
-- apply.lua for a single acquire that the fast path can serve if the key is free.
-- Replies as apply.lua does, or with the token alone if the time of the grant follows from that.
local calm = require('fast').calm
local clock = require('fast').clock
local acquire = require('fast').acquire
local general = require('general')
local watchers = require('watchers')

local try, state_key, key = redis.pcall, KEYS[STATE], KEYS[FIRST_LOCK]
local _, expected, owner, hold_field, ops_field, op, terms, lease, note =
  cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 8, AFTER_OFFSET)
local now, now_text = clock()
local is_calm, audience = calm(expected, now)
local is_fast = is_calm and not (audience and watchers.of(audience, key))
local last_token = is_fast and try('EXISTS', key) == 0 and tonumber(try('HGET', state_key, STATE_TOKEN))
if last_token then
  local token, text = acquire(key, now, now_text, last_token, owner, hold_field, ops_field, op, terms, lease, note)
  if token then
    redis.call('HSET', state_key, STATE_TOKEN, text)
    if audience then return {ANSWER_DONE_BESIDE_WATCHERS, now, token} end
    return token < (now + 1 - TOKEN_EPOCH) * TOKENS_PER_MILLI and token or {ANSWER_DONE, now, token}
  end
end
return general.run_all(is_calm, audience, now, now_text)
