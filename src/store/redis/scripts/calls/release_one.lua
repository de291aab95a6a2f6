-- SPDX-License-Identifier: Apache-2.0
-- apply.lua for a single release that the fast path may serve. Replies as apply.lua does, or with ANSWER_RELEASED alone.
local calm = require('fast').calm
local release = require('fast').release
local general = require('general')

local _, expected, owner, hold_field, ops_field, op, who = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 6, AFTER_OFFSET)
local is_calm = calm(expected)
if is_calm and release(KEYS[FIRST_LOCK], owner, hold_field, ops_field, op, who) then return ANSWER_RELEASED end

local clock = require('fast').clock
return general.run_all(is_calm, clock())
