-- SPDX-License-Identifier: Apache-2.0
-- Gives back a key that has one hold with one count. Statements, not a function (apply.lua says why).
-- Needs: key, kind, who, op, record, known (the hold's ops), answer (nil), find, match, sub, try. It sets `answer`, unless that
-- is not all there is to do.
-- Where the numbers end, which have 15 digits at most.
local to_lease, to_max_hold, to_min_hold = match(record, ONE_COUNT_PATTERN)
if to_lease and to_lease <= 18 and to_max_hold - to_lease <= 16 and to_min_hold - to_max_hold <= 16
  and sub(record, to_min_hold + 3) == who
  and (kind == KIND_RELEASE_ONE and (op == '' or not find(known, op, 1, true)) or kind == KIND_RELEASE_HOLD
  or kind == KIND_UNDO and op ~= '' and known == op .. '\31') then
  local done = try('DEL', key)
  answer = type(done) == 'table' and {ANSWER_REFUSED, done.err, 0} or ANSWER_RELEASED
end
