-- SPDX-License-Identifier: Apache-2.0
-- apply.lua for a single release that the fast path may serve. Replies as apply.lua does, or with ANSWER_RELEASED alone.
-- The fast path gives 0 for the time.
local calm = require('fast').calm
local release = require('fast').release
local general = require('general')
local watchers = require('watchers')

local _, expected, owner, hold_field, ops_field, op, who = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 6, AFTER_OFFSET)
local key, is_calm, audience = KEYS[FIRST_LOCK], calm(expected)
local is_fast = is_calm and not (audience and watchers.of(audience, key))
if is_fast and release(key, owner, hold_field, ops_field, op, who) then
  return audience and {ANSWER_DONE_BESIDE_WATCHERS, 0, ANSWER_RELEASED} or ANSWER_RELEASED
end

local clock = require('fast').clock
return general.run_all(is_calm, audience, clock())
