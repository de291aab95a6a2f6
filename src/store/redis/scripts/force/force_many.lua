-- SPDX-License-Identifier: Apache-2.0
-- An operator ends holds of a key that several have, or fixes their end.
-- `force` is the request, as force.lua describes it.
-- Needs: now, common_holders, common_many, common_many_settle.
local function force_many(force, all)
  local v = view_many(all)
  if not v then return {ANSWER_NO_LOCK} end
  local meant, others = force.part(v.holds)
  local rows, over = holders({holds = meant, notes = v.notes, foreign = 0}, MAX_HOLDERS), now
  for _, h in ipairs(meant) do
    if force.at_once then
      end_many(v, h)
      v.counts[h.owner] = v.counts[h.owner] > h.count and v.counts[h.owner] - h.count or nil
    else
      over = math.max(over, force.fix_end(h))
    end
  end
  if force.at_once then
    v.holds = others
    if force.chosen == '' then
      for slot in pairs(v.slots) do v.dead[#v.dead + 1] = slot end
      v.slots, v.kept, v.ended = {}, 0, true
    end
  end
  if force.at_once or force.within then settle_many(force.lock, v) end
  if #others == 0 then
    over = math.max(over, v.kept)
    for _, till in pairs(v.slots) do over = math.max(over, till) end
  end
  return force.answer(#meant, over, rows, v.mode.number, nil, all)
end
