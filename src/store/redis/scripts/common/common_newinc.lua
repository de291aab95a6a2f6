-- SPDX-License-Identifier: Apache-2.0
-- The marker is not the one that the connection saw: nothing is granted. Where it is missing or names another life of the
-- server, the new one is written, and a grace period opens. Else somebody else has done that: the daemon learns of it.
-- Needs: now, time.
local was = redis.call('HMGET', KEYS[STATE], STATE_MAX_LEASE, STATE_FORMAT, STATE_INCARNATION, STATE_GRACE)
local inc = string.match(ARGV[MARKER], '^[^/]*')
if was[3] == inc then do return {ANSWER_NEW_INCARNATION, now, math.max(0, (tonumber(was[4] or 0) or 0) - now)} end end
local span = math.max(tonumber(was[1] or 0) or 0, MAX_LEASE)
redis.call('HSET', KEYS[STATE], STATE_INCARNATION, inc, STATE_GRACE, string.format(INT, now + span),
  STATE_MAX_LEASE, string.format(INT, span), STATE_FORMAT, was[2] or FORMAT, STATE_OPENING, time[1] .. '.' .. time[2],
  STATE_EARLY, '', STATE_CALM, '')
do return {ANSWER_NEW_INCARNATION, now, span} end
