-- SPDX-License-Identifier: Apache-2.0
-- The holders as flat rows: owner, hold id, session, count, note, held for, expires in, foreign,
-- number of a permit.
-- -1 stands for an unknown or endless time. Of too many those whose leases end first.
-- Needs: match, now.
local function holders(v, max)
  local rows = {}
  if #v.holds > max then
    table.sort(v.holds, function(a, b)
      if a.deadline ~= b.deadline then return a.deadline < b.deadline end
      return a.id < b.id
    end)
  end
  for i, h in ipairs(v.holds) do
    if i > max then break end
    rows[i] = {h.owner or v.owner, h.id, match(h.who, '\31(.*)$'), h.count, v.notes[h.id] or '',
      math.max(0, now - h.granted), -- the clock may have been set back
      h.deadline - now, 0, h.number or 0}
  end
  if v.foreign > 0 and #rows < max then
    rows[#rows + 1] = {v.owner, '', '', v.foreign, '', -1,
      v.foreign_until < math.huge and v.foreign_until - now or -1, 1, 0}
  end
  return rows
end
