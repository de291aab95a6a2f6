-- SPDX-License-Identifier: Apache-2.0
-- The common case, without a walk through all fields: one hold in the order in which it was written, and nothing beside
-- it but a note and the mark of those who wait. The key's own expiry has kept the time. Statements (apply.lua says why).
-- Needs: all, n (its length), owner, hold (the name of its field), find, sub. Whether the seventh is FIELD_OPS is for who minds.
local alone, waited = all[1] == owner and all[5] == hold and all[3] == FIELD_TOKEN
  and find(all[4], '^[1-9]%d*$') and tonumber(all[4]) <= MAX_TOKEN, false
if alone and n > 8 then
  for f = 9, n, 2 do
    if all[f] == FIELD_WAITS then
      waited = true
    elseif all[f] ~= FIELD_NOTE .. sub(hold, #FIELD_HOLD + 1) then
      alone = false
    end
  end
end
