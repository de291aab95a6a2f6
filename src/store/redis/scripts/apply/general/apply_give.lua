-- SPDX-License-Identifier: Apache-2.0
-- A release of a key that one owner has, beyond the common case.
-- Needs: now, apply_hold, common_answers, common_hold, common_renewal, common_settle, common_view.
local function give(_, key, ask, all)
  local kind, owner = ask.kind, ask.owner
  local v = view(key, all)
  if not v then return {ANSWER_NO_LOCK} end
  -- Whose answer was lost does not know which hold it joined.
  local h, place = find_hold(v, owner, ask.who, kind ~= KIND_UNDO and ask.id or nil)
  if not h then
    if #v.dead > 0 or (v.total == 0 and v.kept <= now) then settle(key, v) end
    return row_gone(v.total > 0, v.owner == owner and v.total or 0)
  end
  local given, kept = give_counts(h, ask)
  if not given then return row_unchanged(v.total, h.count) end
  v.total = v.total - given
  if h.count == 0 then
    v.kept = math.max(v.kept, kept)
    table.remove(v.holds, place)
    bury(v, h)
  end
  local free = settle(key, v, h.count > 0 and fields_of(h) or nil)
  return row_released(v.total, h.count, free, v.total == 0 and v.kept > now and v.kept - now or 0, '')
end
