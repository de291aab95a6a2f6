-- SPDX-License-Identifier: Apache-2.0
-- Makes the other scripts publish events for WATCH_SPAN ms. All daemons use the same span, so the last one ends latest.
-- KEYS: STATE. ARGV: MARKER, WATCH_SPAN.
-- Replies ANSWER_DONE, the time, and 1 if they already did; or ANSWER_NEW_INCARNATION as apply.lua does.
local clock = require('fast').clock
local state = require('state')

local now = clock()
local refusal = state.check_marker(ARGV[MARKER], now)
if refusal then return refusal end
local watched = (tonumber(redis.call('HGET', KEYS[STATE], STATE_WATCHED_UNTIL)) or 0) > now
redis.call('HSET', KEYS[STATE], STATE_WATCHED_UNTIL, string.format(INT, now + ARGV[WATCH_SPAN]), STATE_CALM, '')
return {ANSWER_DONE, now, watched and 1 or 0}
