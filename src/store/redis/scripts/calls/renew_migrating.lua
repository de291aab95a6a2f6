-- SPDX-License-Identifier: Apache-2.0
-- Renews one hold while its slot migrates, and touches only the lock's key. It needs no marker, because only a stored hold
-- gets more time. With a lease of 0 it is a takeover, which only raises the epoch.
-- KEYS: the lock. ARGV: MIGRATING_OWNER, MIGRATING_HOLD_ID, MIGRATING_WHO, MIGRATING_LEASE.
-- Replies a renewed_row, a granted_row for a takeover, or a gone_row.
local clock = require('fast').clock
local locks = require('lock')
local renew = require('renew')
local replies = require('replies')

local call = {now = (clock()), migrating = true}
local request = {key = KEYS[1], owner = ARGV[MIGRATING_OWNER], id = ARGV[MIGRATING_HOLD_ID], who = ARGV[MIGRATING_WHO],
  lease = tonumber(ARGV[MIGRATING_LEASE])}
local code, lease_left, max_hold_left = renew.in_place(call, request)
if code and request.lease > 0 then return {code, lease_left, max_hold_left} end
local lock = code and locks.read(call, request.key) -- without an owner, because the index is out of reach
local hold = lock and locks.find(lock, request.owner, request.who, request.id)
if not hold then return {ANSWER_HOLD_GONE, redis.call('EXISTS', request.key), 0} end
return replies.granted(call, lock, hold, true)
