-- SPDX-License-Identifier: Apache-2.0
-- Renews one hold while its slot migrates, and touches only the lock's key. It needs no marker, because only a stored hold
-- gets more time. With a lease of 0 it is a takeover, which only raises the epoch.
-- KEYS: the lock. ARGV: MIGRATING_OWNER, MIGRATING_HOLD_ID, MIGRATING_WHO, MIGRATING_LEASE.
-- Replies a renewed_row, a granted_row for a takeover, or a gone_row.
local clock = require('fast').clock
local locks = require('lock')
local modes = require('modes')
local record = require('record')
local renew = require('renew')
local replies = require('replies')

-- The index is out of reach, and reading a large lock whole for each of its holds would stall the server. So this reads one
-- hold, and lets one entry stand for all holds of its owner.
local function granted(call, request)
  local text, ops, total, token, mode = unpack(redis.call('HMGET', request.key, FIELD_HOLD .. request.id,
    FIELD_OPS .. request.id, request.owner, FIELD_TOKEN, FIELD_MODE))
  local lock, hold = locks.new(request.key), record.parse(request.id, text)
  if mode then modes.parse_field(call, lock, FIELD_MODE, mode) end
  lock.token, lock.holds = token or nil, {{owner = request.owner, count = total + 0}}
  lock.limit = 0 -- whether a permit is free is not known
  hold.owner, hold.ops = request.owner, ops or ''
  return replies.granted(call, lock, hold, true)
end

local call = {now = (clock()), migrating = true}
local request = {key = KEYS[1], owner = ARGV[MIGRATING_OWNER], id = ARGV[MIGRATING_HOLD_ID], who = ARGV[MIGRATING_WHO],
  lease = tonumber(ARGV[MIGRATING_LEASE])}
local code, lease_left, max_hold_left = renew.in_place(call, request)
if not code then return {ANSWER_HOLD_GONE, redis.call('EXISTS', request.key), 0} end
if request.lease == 0 then return granted(call, request) end
return {code, lease_left, max_hold_left}
