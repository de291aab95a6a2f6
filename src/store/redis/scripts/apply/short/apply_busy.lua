-- SPDX-License-Identifier: Apache-2.0
-- Refuses a key that somebody else has alone, under one hold, or that is reserved for another daemon. Statements, not a function
-- (apply.lua says why).
-- Needs: alive, all, answer (nil), brief, flags, key, now, now_text, owner, prefix, space, common_aliases. It sets `answer`, unless
-- the key has anything else.
local row, marked
if all[3] == FIELD_RESERVED then
  local left = all[1] == FIELD_KEPT and all[5] == FIELD_WAITS and #all == 6 and #all[2] <= 15 and find(all[2], '^%d+$') and all[2] - now
  if left and left > 0 and all[4] ~= ARGV[APPLY_LIFE] then row, marked = {ANSWER_BUSY, left, {}, MODE_EXCLUSIVE, all[4]}, true end
elseif all[1] ~= owner then
  local id, remark = sub(all[5] or '', #FIELD_HOLD + 1), ''
  local count, granted, length, max_hold, min_hold, session = match(all[6] or '', HELD_PATTERN)
  local usual = count and count == all[2] and string.byte(all[1]) ~= FIELD_MARK and all[3] == FIELD_TOKEN
    and all[5] == FIELD_HOLD .. id and all[7] == FIELD_OPS .. id and #all[4] <= 15 and find(all[4], '^[1-9]%d*$') and #count <= 5
    and count ~= '0' and #granted <= 15 and #length <= 15 and #max_hold <= 15 and #min_hold <= 15
  local held_for = usual and now - granted
  local left = usual and length - held_for
  usual = usual and left > 0
  if usual and string.byte(length) == ENDS_WITH_KEY then
    left = try('PTTL', key)
    usual = type(left) == 'number' and left ~= 0
  end
  for f = 9, #all, 2 do
    if all[f] == FIELD_WAITS then
      marked = true
    elseif all[f] == FIELD_NOTE .. id then
      remark = all[f + 1]
    else
      usual = false
    end
  end
  row = usual and {ANSWER_BUSY, min_hold == '0' and left or math.max(left, min_hold - held_for),
    {{all[1], id, session, count + 0, remark, held_for > 0 and held_for or 0, left, 0, 0}}, MODE_EXCLUSIVE, ''}
end
if row and (brief < 0 or flags == SHORT_ENTER or flags == SHORT_ENTER_OTHERS) then
  local line = prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)
  if type(try('HSET', alive, ARGV[APPLY_LIFE], now_text)) == 'number' and try('PEXPIRE', alive, LINE_EXPIRY) == 1 then
-- #include apply_enter
    row = entered and row
  else
    row = nil
  end
end
if row then
  -- Without room for the mark the wake-up comes from the waiter's own clock.
  if flags ~= '' and not marked then try('HSET', key, FIELD_WAITS, '1') end
  answer = row
end
