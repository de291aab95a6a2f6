-- SPDX-License-Identifier: Apache-2.0
-- Refuses a key that somebody else has alone, under one hold. Statements, not a function (apply.lua says why).
-- Needs: alive, all, call, find, flags, format, key, match, now, now_text, owner, prefix, space, sub, try, answer (nil). It sets
-- `answer`, unless the key has anything else.
local holder, id, remark, marked = all[1], sub(all[5] or '', #FIELD_HOLD + 1), '', false
local count, granted, length, max_hold, min_hold, session = match(all[6] or '', HELD_PATTERN)
local usual = count and count == all[2] and holder ~= owner and string.byte(holder) ~= FIELD_MARK and all[3] == FIELD_TOKEN
  and all[5] == FIELD_HOLD .. id and all[7] == FIELD_OPS .. id and #all[4] <= 15 and find(all[4], '^[1-9]%d*$') and #count <= 5
  and count ~= '0' and #granted <= 15 and #length <= 15 and #max_hold <= 15 and #min_hold <= 15 and granted + length > now
local left = usual and granted + length - now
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
if usual and (flags == SHORT_ENTER or flags == SHORT_ENTER_OTHERS) then
  usual = pcall(function()
    local line = prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)
    call('HSET', alive, ARGV[APPLY_LIFE], now_text)
    call('PEXPIRE', alive, LINE_EXPIRY)
-- #include apply_enter
  end)
end
if usual then
  -- Without room for the mark the wake-up comes from the waiter's own clock.
  if flags ~= '' and not marked then try('HSET', key, FIELD_WAITS, '1') end
  answer = {ANSWER_BUSY, math.max(left, granted + min_hold - now),
    {{holder, id, session, tonumber(count), remark, math.max(0, now - granted), left, 0, 0}}, MODE_EXCLUSIVE, ''}
end
