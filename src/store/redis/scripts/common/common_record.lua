-- SPDX-License-Identifier: Apache-2.0
-- The record of a hold of a key that several may have (key_layout.h); nil where it is none.
-- Needs: match, common_hold.
local function parse_many(id, value)
  local count, granted, lease, max_hold, min_hold, delay, number, who, owner = match(value, SHARED_RECORD_PATTERN)
  local h = hold_of(id, count, granted, lease, max_hold, min_hold, who)
  if not h then return nil end
  h.owner, h.delay, h.number = owner, tonumber(delay), tonumber(number)
  return math.max(h.deadline + h.delay, h.number) <= MAX_TOKEN and h or nil
end
