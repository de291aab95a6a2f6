-- SPDX-License-Identifier: Apache-2.0
-- An operator ends holds of a key that several have, or fixes their end.
-- Needs: answer, at_once, chosen, fix_end, lock, now, part, within, common_holders, common_many, common_many_settle.
local function force_many(all)
  local v = view_many(all)
  if not v then return {ANSWER_NO_LOCK} end
  local meant, others = part(v.holds)
  local rows, over = holders({holds = meant, notes = v.notes, foreign = 0}, MAX_HOLDERS), now
  for _, h in ipairs(meant) do
    if at_once then
      end_many(v, h)
      v.counts[h.owner] = v.counts[h.owner] > h.count and v.counts[h.owner] - h.count or nil
    else
      over = math.max(over, fix_end(h))
    end
  end
  if at_once then
    v.holds = others
    if chosen == '' then
      for slot in pairs(v.slots) do v.dead[#v.dead + 1] = slot end
      v.slots, v.kept, v.ended = {}, 0, true
    end
  end
  if at_once or within then settle_many(lock, v) end
  if #others == 0 then
    over = math.max(over, v.kept)
    for _, till in pairs(v.slots) do over = math.max(over, till) end
  end
  return answer(#meant, over, rows, v.mode.number, nil, all)
end
