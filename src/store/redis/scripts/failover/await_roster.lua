-- SPDX-License-Identifier: Apache-2.0
-- For a daemon that waits to become a member: asks a keeper to confirm it.
-- KEYS: STATE
-- ARGV: MARKER, and how often the daemon has asked
-- Answers a roster_row (answer_words.h); or nothing, if the marker has changed.
local rosters = require('roster')

local state = redis.call('HMGET', KEYS[STATE], STATE_INCARNATION, STATE_OPENING)
if (state[1] or '') .. '/' .. (state[2] or '') ~= ARGV[MARKER] then return nil end
local roster = rosters.read(state[2])
if roster.wanted > roster.confirmed then rosters.call_keeper(roster, tonumber(ARGV[MARKER + 1])) end
return rosters.row(roster)
