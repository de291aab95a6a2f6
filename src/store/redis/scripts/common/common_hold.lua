-- SPDX-License-Identifier: Apache-2.0
-- One hold, as its record in the hash says it (key_layout.h), whether one owner has the key or several may.
-- Needs: match.
local function whole(text, most)
  local n = match(text, '^%d+$') and tonumber(text)
  return n and n <= most and n or nil
end

-- From what a record's pattern found; nil where that is no hold. `ops` and `delay` are for who reads the rest: here they
-- make room, because a table that grows costs more than what is put into it.
local function hold_of(id, count, granted, lease, max_hold, min_hold, who)
  if not who then return nil end
  count, granted, max_hold = tonumber(count), tonumber(granted), tonumber(max_hold)
  -- `with_key`: it ends when the key does, and at that time at the latest.
  local h = {id = id, who = who, count = count, granted = granted, deadline = granted + lease, with_key = string.byte(lease) == ENDS_WITH_KEY,
    max_hold_end = max_hold > 0 and granted + max_hold or 0, min_end = granted + min_hold, ops = '', delay = 0}
  return count >= 1 and count <= MAX_COUNT and math.max(h.deadline, h.min_end, h.max_hold_end) <= MAX_TOKEN and h or nil
end

-- Until when its part of the key is taken, if it is not released.
local function ends(h) return math.max(h.deadline + h.delay, h.min_end) end

-- The hold is over: its fields go when the view `v` is settled.
local function bury(v, h)
  for _, field in ipairs({FIELD_HOLD, FIELD_NOTE, FIELD_OPS}) do v.dead[#v.dead + 1] = field .. h.id end
end
