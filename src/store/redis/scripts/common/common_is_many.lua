-- SPDX-License-Identifier: Apache-2.0
-- Whether several may have the key that this is the hash of.
local function is_many(all)
  for i = 1, #all, 2 do
    if all[i] == FIELD_MODE then return true end
  end
  return false
end
