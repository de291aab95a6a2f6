-- SPDX-License-Identifier: Apache-2.0
-- All that the common cases of apply.lua do without. It is made in parts, each when the first one needs it.
-- Needs: alive, call, carry_out, few, find, format, gone, grace, last_token, lines, match, now, now_text, owed, prefix, space, sub, told,
-- try, watched. It sets `carry_out` and `lines`.
local function tell(key, is_gone)
  told, gone = key, is_gone and key or nil
end
-- #include common_beside
-- #include common_answers
local line_parts
lines = function()
  if not line_parts then
-- #include common_line
-- #include apply_line
    line_parts = {first = first_in_line, hand_on = hand_on, is_before = is_before, mind = mind_line,
      walk = walk_line, leave = leave_line}
  end
  return line_parts
end
local carry
carry_out = function(...)
  if not carry then
-- #include apply_any
    carry = carry_any
  end
  return carry(...)
end
