-- SPDX-License-Identifier: Apache-2.0
-- The release of a re-entry into the only hold of a session. Statements, not a function (apply.lua says why).
-- Needs: all, answer (nil), find, format, hold, key, match, now, op, owner, sub, try, who. It sets `answer`, unless the key has anything
-- else.
-- #include apply_nested
local this_op = op .. '\31'
if usual and field == hold and who == tail and count ~= '1' and op ~= '' and not find(known_ops, this_op, 1, true)
  and granted + length > now then
  local times = count - 1
-- #include apply_recount
  answer = recounted and {ANSWER_RELEASED, times, times, 0, 0, '', 0} or nil
end
