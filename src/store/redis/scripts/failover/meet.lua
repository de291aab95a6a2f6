-- SPDX-License-Identifier: Apache-2.0
-- For how long a server of a cluster has been what it is and has lost no data, as far as anybody knows. Daemons remember it
-- for each other here, since a server does not tell when it was promoted.
-- KEYS: the server's own record, in a slot that it has
-- ARGV: MARKER (of the server, without an opening), MEET_KNOWN_FOR, MEET_LOSSES, MEET_INFO_CALLS, MEET_PROMOTED, and for
-- hidden_loss.lua MEET_LACKS_GRANT, MEET_SAME_FOR, MEET_REPLICAS, MEET_MAY_LAG
-- Answers ANSWER_DONE, that in ms, its losses, the greatest max lease among the daemons, whether a daemon of a release
-- without shard registries may be running, the result of hidden_loss.lua, the time, and its count of INFO calls.
local count_losses = require('losses')
local hidden_loss = require('hidden_loss')

local lost, was_reset, info_calls = count_losses(ARGV[MEET_INFO_CALLS])
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local was = redis.call('HMGET', KEYS[STATE], STATE_INCARNATION, NODE_SINCE, NODE_LOSSES, STATE_MAX_LEASE, NODE_MAX_LEASE_UNTIL,
  NODE_UNREGISTERED_UNTIL)
local since = now
-- Without replicas a server forgets its promotion after a while; its run id, in front, stays.
if was[3] == lost and (was[1] == ARGV[MARKER] or string.match(was[1], '^[^:]*') == ARGV[MARKER]) then
  since = tonumber(was[2]) or now
elseif not was_reset then
  if ARGV[MEET_LOSSES] == lost then since = now - ARGV[MEET_KNOWN_FOR] end -- the record's slot has gone to another server
  if ARGV[MEET_PROMOTED] == '' and not string.find(lost, '[^0 ]') then
    -- It subtracts whole seconds, so it may claim one that it has only begun.
    local uptime = string.match(redis.call('INFO', 'server'), 'uptime_in_seconds:(%d+)')
    since = math.min(since, now - math.max(0, (tonumber(uptime) or 0) - 1) * 1000)
  end
end
local doubt = hidden_loss(now - since, ARGV[MEET_LACKS_GRANT] == YES, ARGV[MEET_SAME_FOR], ARGV[MEET_REPLICAS],
  ARGV[MEET_MAY_LAG])
if doubt then since = now end
-- Such a release rewrites NODE_SINCE every 10 s, and drops the leading zero.
local unregistered_until = tonumber(was[6] or 0) or 0
if was[2] and string.sub(was[2], 1, 1) ~= '0' then
  unregistered_until = now + math.max(UNREGISTERED_FOR, 2 * MAX_LEASE)
  redis.call('HSET', KEYS[STATE], NODE_UNREGISTERED_UNTIL, string.format(INT, unregistered_until))
end
if was[2] and string.sub(was[2], 1, 2) ~= '00' then
  redis.call('HSET', KEYS[STATE], STATE_MIXED_UNTIL, string.format(INT, now + 20000 + MAX_LEASE))
end
redis.call('HSET', KEYS[STATE], STATE_INCARNATION, ARGV[MARKER], NODE_SINCE, '00' .. string.format(INT, since), NODE_LOSSES, lost)
-- A daemon's value outlasts its next calls, which come every 10 s, and the leases that it grants until then.
local greatest = (tonumber(was[5] or 0) or 0) > now and tonumber(was[4] or 0) or 0
if MAX_LEASE >= greatest then
  greatest = MAX_LEASE
  redis.call('HSET', KEYS[STATE], STATE_MAX_LEASE, MAX_LEASE, NODE_MAX_LEASE_UNTIL, string.format(INT, now + 30000 + MAX_LEASE))
end
return {ANSWER_DONE, math.max(0, now - since), lost, greatest, unregistered_until > now and 1 or 0, doubt or '', now, info_calls}
