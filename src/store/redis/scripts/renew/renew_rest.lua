-- SPDX-License-Identifier: Apache-2.0
-- All that the common case of renew.lua does without.
-- Needs: answer_renewed, now, prefix, space, common_aliases, common_prolonged.
-- #include common_beside
-- #include common_hold
-- #include common_renewal
-- #include common_record
local function expiry_of(key) return now + call('PTTL', key) end
-- One of several renews its own record only, however many there are. Answers whether it did.
local function renew_one_of_many(key, owner, id, who, lease)
  local got = redis.pcall('HMGET', key, FIELD_HOLD .. id, owner, FIELD_CROWD)
  local h = type(got[1]) == 'string' and parse_many(id, got[1])
  if not h or h.owner ~= owner or (epoch_lead(who, h) or -1) < 0 or h.deadline <= now or not got[2] then return false end
  h.who, h.deadline = who, prolonged(h.deadline, h.max_hold_end, lease)
  call('HSET', key, FIELD_HOLD .. id, record(h))
  local taken, index = ends(h), got[3] and beside(BESIDE_ENDS, key)
  if index then
    local till = call('ZSCORE', index, owner) or 0
    call('ZADD', index, format(INT, h.deadline), FIELD_HOLD .. id, format(INT, math.min(till, -taken)), owner)
  end
  if expiry_of(key) < taken then
    call('PEXPIREAT', key, format(INT, taken))
    if index then call('PEXPIREAT', index, format(INT, taken)) end
  end
  answer_renewed(h.deadline, h.max_hold_end)
  return true
end

-- So does one of the holds that an owner has of a key that is his alone: `got` are its record, the owner's count, the
-- token and the release delay. The key's expiry knows of the others. Answers whether it did.
local function renew_one_of_owner(key, owner, id, who, lease, got)
  local h = got[1] and hold_of(id, string.match(got[1], RECORD_PATTERN))
  if not h or h.who ~= who or h.deadline <= now then return false end
  h.delay = whole(got[4] or '0', MAX_NUMBER)
  if not h.delay or (whole(got[2] or '', MAX_NUMBER) or 0) < h.count or (whole(got[3] or '', MAX_TOKEN) or 0) < 1 then
    return false
  end
  local expiry = expiry_of(key)
  if expiry < now then return false end -- it has none
  if h.with_key and expiry < h.deadline then h.deadline = expiry end
  h.deadline = prolonged(h.deadline, h.max_hold_end, lease)
  call('HSET', key, FIELD_HOLD .. id, record(h))
  if expiry < ends(h) then call('PEXPIREAT', key, format(INT, ends(h))) end
  answer_renewed(h.deadline, h.max_hold_end)
  return true
end
