-- SPDX-License-Identifier: Apache-2.0
-- Gives back a key that has one hold with one count. Statements, not a function (apply.lua says why).
-- Needs: key, kind, who, op, record, known (the hold's ops), answer (nil), find, match, sub, try. It sets `answer`, unless that
-- is not all there is to do.
-- Where the numbers end, which have 15 digits at most.
local first, second, third = match(record, ONE_COUNT_PATTERN)
if first and first <= 18 and second - first <= 16 and third - second <= 16 and sub(record, third + 3) == who
  and (kind == KIND_RELEASE_ONE and (op == '' or not find(known, op, 1, true)) or kind == KIND_RELEASE_HOLD
  or kind == KIND_UNDO and op ~= '' and known == op .. '\31') then
  local done = try('DEL', key)
  answer = type(done) == 'table' and {ANSWER_REFUSED, done.err, 0} or ANSWER_RELEASED
end
