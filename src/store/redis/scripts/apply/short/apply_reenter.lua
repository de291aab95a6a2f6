-- SPDX-License-Identifier: Apache-2.0
-- A re-entry into the only hold of a session. Statements, not a function (apply.lua says why).
-- Needs: all, answer (nil), brief, flags, key, now, op, owner, prefix, space, who, common_aliases. It sets `answer`, unless the key has
-- anything else.
-- #include apply_nested
local since = usual and #op > 1 and sub(who, -#tail - 1) == '\31' .. tail and not find(known_ops, op, 1, true) and granted + 0
local ends_at = since and since + length
if since and ends_at > now then
  local max_hold_left = max_hold ~= '0' and since + max_hold - now or -1
  if string.byte(length) == ENDS_WITH_KEY then ends_at = math.min(ends_at, now + (tonumber(try('PTTL', key)) or 0)) end
  ends_at = math.max(ends_at, now + brief)
  length = format(INT, ends_at - since)
  if brief >= LEAST_EXPIRY and (max_hold == '0' or ends_at - now < max_hold_left)
    and (flags == '' or try('EXISTS', prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)) == 0)
    and try('PEXPIREAT', key, format(INT, ends_at)) == 1 then
    local times, this_op = count + 1, op
-- #include apply_recount
    answer = recounted and {ANSWER_GRANTED, owner_token + 0, id, times, times, ends_at - now, max_hold_left, 0, MODE_EXCLUSIVE, 0, 0, 0}
      or nil
  end
end
