-- SPDX-License-Identifier: Apache-2.0
-- A renewal that touches nothing but the lock, for one whose slot is being moved to another server: its holder does not wait
-- for that. There is no marker to look at, and need be none: only a hold that is there gets more time.
-- KEYS: the lock
-- ARGV: ALONE_OWNER, ALONE_HOLD_ID, ALONE_WHO, ALONE_LEASE
-- Answers a row: renewed_row or gone_row.
local call, format, match = redis.call, string.format, string.match
local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
-- #include common_hold
-- #include common_record
-- #include common_renewal
-- #include common_prolonged
local key, owner, id, who, lease = KEYS[1], ARGV[ALONE_OWNER], ARGV[ALONE_HOLD_ID], ARGV[ALONE_WHO], ARGV[ALONE_LEASE]
local got = call('HMGET', key, FIELD_HOLD .. id, owner, FIELD_DELAY, FIELD_MODE)
local h
if got[1] and got[2] then
  if got[4] then h = parse_many(id, got[1]) else h = hold_of(id, match(got[1], RECORD_PATTERN)) end
end
if not h or (epoch_lead(who, h) or -1) < 0 or h.deadline <= now or h.owner and h.owner ~= owner then
  return {ANSWER_HOLD_GONE, call('EXISTS', key), 0}
end
if not got[4] then h.delay = whole(got[3] or '0', MAX_NUMBER) or 0 end
local left = call('PTTL', key)
if h.with_key and left >= 0 and now + left < h.deadline then h.deadline = now + left end
h.who, h.deadline = who, prolonged(h.deadline, h.max_hold_end, lease)
call('HSET', key, FIELD_HOLD .. id, record(h))
if got[4] then call('HDEL', key, FIELD_CROWD) end -- the index, which knows an earlier end, counts no more
if left < ends(h) - now then call('PEXPIREAT', key, format(INT, ends(h))) end
return {ANSWER_RENEWED, h.deadline - now, h.max_hold_end > 0 and h.max_hold_end - now or -1}
