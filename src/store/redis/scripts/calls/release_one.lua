-- SPDX-License-Identifier: Apache-2.0
-- apply.lua for a single release that the fast path may serve. Replies as apply.lua does, or with ANSWER_RELEASED alone.
-- If nobody waits, the fast path gives 0 for the time.
local calm = require('fast').calm
local release = require('fast').release
local general = require('general')
local watchers = require('watchers')

local _, trailer, expected, owner, hold_field, ops_field, op, who = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 7, 0)
local key, is_calm, audience = KEYS[FIRST_LOCK], calm(expected)
local is_fast = is_calm and not (audience and watchers.of(audience, key))
local released, waits
if is_fast then released, waits = release(key, owner, hold_field, ops_field, op, who, true) end
if released and not waits then return audience and {ANSWER_DONE_BESIDE_WATCHERS, 0, ANSWER_RELEASED} or ANSWER_RELEASED end

local clock = require('fast').clock
local now, now_text = clock()
if not released then return general.run_all(is_calm, audience, now, now_text) end
local call = general.open(is_calm, audience, now, now_text, trailer)
return general.close(call, {ANSWER_DONE, now, general.notify(call, key, ANSWER_RELEASED)}, expected)
