-- SPDX-License-Identifier: Apache-2.0
-- Ends the grace period on an operator's word. The marker keeps a late call from ending a later one.
-- KEYS: STATE
-- ARGV: MARKER

local state = redis.call('HMGET', KEYS[STATE], STATE_INCARNATION, STATE_OPENING)
if (state[1] or '') .. '/' .. (state[2] or '') == ARGV[MARKER] then
  redis.call('HSET', KEYS[STATE], STATE_GRACE, '0', STATE_EARLY, '')
end
