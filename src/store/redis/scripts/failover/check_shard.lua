-- SPDX-License-Identifier: Apache-2.0
-- Decides whether a shard's primary has every lock that may still be in use (cluster/shard.h). The registry proves
-- that only for slots that the shard has had for a while, on a server that has dropped none of them.
-- KEYS: STATE, of the shard
-- ARGV: MARKER, SHARD_SLOTS (a digest of the shard's slots; empty: the daemon has seen data loss), SHARD_TRUSTED (YES: an
-- operator has said that no lost lock is in use), SHARD_CAUTIOUS
-- Answers ANSWER_DONE, now, whether the data is complete, and the greatest token that the daemons have reported.
local count_losses = require('losses')

local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local st = redis.call('HMGET', KEYS[STATE], STATE_INCARNATION, STATE_OPENING, STATE_GRACE, STATE_MAX_LEASE, SHARD_FIELD_SLOTS,
  SHARD_FIELD_STABLE_AT, SHARD_FIELD_LOSSES, SHARD_FIELD_LOSSES_OF, STATE_TOKEN)
local inc = st[1] or ''
if inc .. '/' .. (st[2] or '') ~= ARGV[MARKER] then return {ANSWER_DONE, now, 0, 0} end

local lost = count_losses()
-- Each server has its own statistics. A flush of everything takes the marker with it; only that of a slot leaves no other trace.
local flushed = lost ~= st[7]
if st[8] ~= inc then flushed = string.find(lost, ',', 1, true) ~= nil end
-- Long enough for daemons to notice a change, to register, and for what they granted until then to expire.
local settling = 2 * math.max(tonumber(st[4] or 0) or 0, MAX_LEASE) + 2 * PAUSE
local stable_at = tonumber(st[6] or '') or now + settling
if flushed or st[5] ~= ARGV[SHARD_SLOTS] then stable_at = now + settling end
if ARGV[SHARD_TRUSTED] == YES then stable_at = 0 end
redis.call('HDEL', KEYS[STATE], '') -- as in registry.lua
redis.call('HSET', KEYS[STATE], SHARD_FIELD_SLOTS, ARGV[SHARD_SLOTS], SHARD_FIELD_STABLE_AT, string.format(INT, stable_at),
  SHARD_FIELD_LOSSES, lost, SHARD_FIELD_LOSSES_OF, inc)
redis.call('PEXPIRE', KEYS[STATE], string.format(INT, settling))

-- A connection outlives a demotion and a second promotion, and the marker may be back with the old data.
local replication = redis.call('INFO', 'replication')
local same_primary = string.find(replication, 'second_repl_offset:-1', 1, true)
  or string.find(inc, string.match(replication, 'master_replid:(%x+)') or '?', 1, true)
local cautious = math.min(now, ARGV[SHARD_CAUTIOUS])
local complete = same_primary and stable_at <= cautious and (tonumber(st[3] or '') or math.huge) <= cautious
return {ANSWER_DONE, now, complete and 1 or 0, tonumber(st[9]) or 0}
