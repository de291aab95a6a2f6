-- SPDX-License-Identifier: Apache-2.0
-- The deadline that a lease from now on gives, which is never before the one that was there.
-- Needs: now.
local function prolonged(before, max_hold_end, lease)
  local deadline = now + lease
-- #include common_cut
  return deadline > before and deadline or before
end
