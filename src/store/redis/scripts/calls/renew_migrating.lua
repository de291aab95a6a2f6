-- SPDX-License-Identifier: Apache-2.0
-- Renews one hold while its slot migrates, and touches only the lock's key. It needs no marker, because only a stored hold
-- gets more time.
-- KEYS: the lock. ARGV: MIGRATING_OWNER, MIGRATING_HOLD_ID, MIGRATING_WHO, MIGRATING_LEASE.
-- Replies a renewed_row or a gone_row.
local clock = require('fast').clock
local renew = require('renew')

local code, lease_left, max_hold_left = renew.in_place({now = (clock()), migrating = true},
  {key = KEYS[1], owner = ARGV[MIGRATING_OWNER], id = ARGV[MIGRATING_HOLD_ID], who = ARGV[MIGRATING_WHO],
    lease = tonumber(ARGV[MIGRATING_LEASE])})
if not code then return {ANSWER_HOLD_GONE, redis.call('EXISTS', KEYS[1]), 0} end
return {code, lease_left, max_hold_left}
