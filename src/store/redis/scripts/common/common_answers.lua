-- SPDX-License-Identifier: Apache-2.0
-- The rows of an answer, a constructor a kind: Redis ends a row at its first nil, so each has all its cells
-- from the start. decode.cc knows the same kinds, and takes no row with other cells.
-- Needs: now.
local function row_granted(h, token, owner_count, replayed, mode, more_fit)
  -- A revoked hold ends at its max hold, so others need no search.
  local revoked = h.deadline == h.max_hold_end and string.match('\31' .. h.ops, REVOCATION_PATTERN)
  return {ANSWER_GRANTED, token, h.id, owner_count, h.count, h.deadline - now, h.max_hold_end > 0 and h.max_hold_end - now or -1,
    replayed, mode, more_fit, 0, revoked and revoked + 0 or 0} -- the 0: others_first (mind_line)
end

local function row_busy(free_in, rows, mode, handed_to)
  return {ANSWER_BUSY, free_in, rows, mode, handed_to}
end

-- Nobody has the key, but it is not for this request.
local function row_not_yours() return {ANSWER_BUSY, -1, {}, MODE_EXCLUSIVE, ''} end

local function row_released(owner_count, hold_count, freed, kept_for, handed_to)
  return {ANSWER_RELEASED, owner_count, hold_count, freed and 1 or 0, kept_for, handed_to, 0}
end

-- It was done before, or there is nothing to undo.
local function row_unchanged(owner_count, hold_count)
  return {ANSWER_RELEASED, owner_count, hold_count, 0, 0, '', 1}
end

local function row_gone(held, owner_count) return {ANSWER_HOLD_GONE, held and 1 or 0, owner_count} end
