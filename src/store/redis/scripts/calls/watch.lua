-- SPDX-License-Identifier: Apache-2.0
-- Makes the other scripts look for watchers for WATCH_SPAN ms. All daemons use the same span, so the last one ends latest.
-- KEYS: STATE. ARGV: MARKER, WATCH_SPAN.
-- Replies ANSWER_DONE, the time, and 1 if they already did; or ANSWER_NEW_INCARNATION as apply.lua does.
local clock = require('fast').clock
local state = require('state')

local now = clock()
local refusal = state.check_marker(ARGV[MARKER], now)
if refusal then return refusal end
local watched = (tonumber(redis.call('HGET', KEYS[STATE], STATE_WATCHED_UNTIL)) or 0) > now
-- The caller has subscribed. A proxy or an ACL may hide that from scripts. Daemons up to 0.2.0 do not check.
local subscribers = redis.pcall('PUBSUB', 'NUMSUB', (KEYS[STATE]:match(PREFIX_PATTERN) or '') .. CHANNEL_WATCH)[2] or 0
local ends = (subscribers > 0 and WATCH_COUNTED or '') .. string.format(INT, now + ARGV[WATCH_SPAN])
local calm = (redis.call('HGET', KEYS[STATE], STATE_CALM) or ''):match('^[^@]+')
redis.call('HSET', KEYS[STATE], STATE_WATCHED_UNTIL, ends, STATE_CALM, calm and calm .. '@' .. ends or '')
return {ANSWER_DONE, now, watched and 1 or 0}
