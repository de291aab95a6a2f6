-- SPDX-License-Identifier: Apache-2.0
-- A reader or a permit leaves a key that at most a few others hold. Statements, not a function (apply.lua says why).
-- Needs: all, answer (nil), gone, hold, key, kind, now, op, ops, owner, told, who, common_aliases. It sets `answer`, unless the key has
-- anything else.
-- #include apply_few
local is_permit = mark and mark ~= MARK_SHARED
if plain and mark and (not is_permit or find(mark, PERMIT_MARK_PATTERN)) and has_owner and own_ops and own_tail == who .. '\31' .. owner
  and (kind == KIND_RELEASE_HOLD or kind == KIND_RELEASE_ONE and (op == '' or not find(own_ops, op, 1, true))) then
  if others == 0 then
    if try('DEL', key) == 1 then answer = ANSWER_RELEASED end
    -- The mark of those who wait may have gone with an earlier permit.
    if answer and is_permit then told, gone = key, key end
  elseif type(try('HDEL', key, owner, hold, ops, FIELD_NOTE .. sub(hold, #FIELD_HOLD + 1))) == 'number' then
    try('PEXPIREAT', key, format(INT, others_end))
    answer = is_permit and ANSWER_RELEASED or {ANSWER_RELEASED, 0, 0, 0, 0, '', 0}
  end
end
