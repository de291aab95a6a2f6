-- SPDX-License-Identifier: Apache-2.0
-- open.lua for one slot of a cluster. The marker of a slot that was moved is another server's, though nothing was lost: what
-- counts is when a server last lost something, be it by a restart, a promotion or a flush. Holds of before that are over when
-- the longest lease has passed since.
-- KEYS: STATE
-- ARGV: MARKER (of the server, without an opening), SLOT_NODE_WHOLE_FOR and SLOT_WHOLE_FOR (ms since this server, and since
-- any of the cluster, may have lost something), SLOT_LOSSES (of this server, when that was known), SLOT_LOST_FOR (ms since
-- locks may have been lost while the slot moved; or empty), SLOT_SEEN (ms since it saw the marker; or empty),
-- SLOT_VOUCHED (ms since the operator vouched that nobody holds; or empty),
-- SLOT_TOKEN, SLOT_MAX_LEASE (ms: the greatest that any node has reported lately), SLOT_CAUTIOUS, SLOT_PROTECTED_FOR,
-- SLOT_INFO_CALLS, SLOT_VOUCHED_AT (what the server's clock showed at SLOT_VOUCHED, at least)
-- Answers an opened_slot_row; or ANSWER_NEW_INCARNATION, now, 0: the server has lost data since it was met.
local count_losses = require('losses')

local state, inc = KEYS[STATE], ARGV[MARKER]
redis.call('EXISTS', state .. '?') -- fails while the slot migrates
local st = redis.call('HMGET', state, STATE_FORMAT, STATE_INCARNATION, STATE_GRACE, STATE_MAX_LEASE, STATE_TOKEN, STATE_OPENING)
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
if st[1] and (tonumber(st[1]) or math.huge) > FORMAT then return {ANSWER_NEWER_FORMAT, 0, now, st[1], '', 0} end

local span = math.max(tonumber(st[4] or 0) or 0, MAX_LEASE, tonumber(ARGV[SLOT_MAX_LEASE]))
local grace = tonumber(st[3] or 0) or now + span -- what cannot be read may have been anything
local why, grace_before, marker_gone = 'another daemon has found that data may be lost', grace, false
if st[2] ~= inc then
  local lost, was_reset = count_losses(ARGV[SLOT_INFO_CALLS])
  if was_reset or lost ~= ARGV[SLOT_LOSSES] then return {ANSWER_NEW_INCARNATION, now, 0} end
  -- A server forgets that it was promoted, once it has had no replicas for long: a daemon may not have heard of it.
  if st[2] and string.match(st[2], '^[^:]+') == inc then inc = st[2] end
end
if st[2] ~= inc then
  grace = math.max(grace, now + span - ARGV[st[2] and SLOT_WHOLE_FOR or SLOT_NODE_WHOLE_FOR])
  why = st[2] and 'it comes from another server' or 'its server may have lost data'
  if not st[2] and ARGV[SLOT_SEEN] ~= '' and tonumber(ARGV[SLOT_SEEN]) < tonumber(ARGV[SLOT_NODE_WHOLE_FOR]) then
    -- Nobody knows when: it came here without its keys.
    grace, why, marker_gone = now + span, 'the data of a slot was flushed or lost (no marker)', true
  end
end
if ARGV[SLOT_LOST_FOR] ~= '' and now + span - ARGV[SLOT_LOST_FOR] > grace then
  grace, why = now + span - ARGV[SLOT_LOST_FOR], 'it has moved while a server may have lost data'
end
-- After a forward clock step, a stored grace period would look older than a word that came before it.
if ARGV[SLOT_VOUCHED] ~= '' and grace - span <= now - ARGV[SLOT_VOUCHED]
  and grace_before - span <= tonumber(ARGV[SLOT_VOUCHED_AT]) then
  grace = 0
end
local opening = st[6]
-- Daemons see the same event a moment apart. That lengthens a running grace period, but is no reason to reclaim again.
local begins = grace > math.max(now, grace_before > now and grace_before + CLOCK_SKEW or 0)
if not opening or st[2] ~= inc or begins then opening = time[1] .. '.' .. time[2] end
local runs = grace > now or grace > 0 and grace_before > tonumber(ARGV[SLOT_CAUTIOUS])
redis.call('HSET', state, STATE_FORMAT, FORMAT, STATE_INCARNATION, inc,
  STATE_GRACE, string.format(INT, runs and grace or 0),
  STATE_MAX_LEASE, string.format(INT, span), STATE_OPENING, opening)
-- For acquire.lua, because a later call may replace the opening and the grace period before the extended holds have ended.
if begins and grace > now + span / 2 then
  redis.call('HSET', state, STATE_EXTENDED, string.format(INT, now + span + math.floor(span / 20)))
elseif grace == 0 and grace_before > now + CLOCK_SKEW then
  redis.call('HDEL', state, STATE_EXTENDED)
end
if ARGV[SLOT_PROTECTED_FOR] ~= '' then
  redis.call('HSET', state, STATE_PROTECTED, string.format(INT, now + ARGV[SLOT_PROTECTED_FOR]))
end
if tonumber(ARGV[SLOT_TOKEN]) > (tonumber(st[5] or 0) or math.huge) then
  redis.call('HSET', state, STATE_TOKEN, ARGV[SLOT_TOKEN])
end
return {ANSWER_DONE, math.max(0, grace - now), now, grace > now and why or 'nothing was lost', inc .. '/' .. opening,
  marker_gone and grace > now and 1 or 0}
