-- SPDX-License-Identifier: Apache-2.0
-- A string with an expiry is another program's SET NX PX lock. Returns the fields of an equivalent foreign lock, or nil.
-- The value is that program's release token, and is not shown.

local function string_lock(name)
  local left = redis.pcall('TYPE', name).ok == 'string' and redis.pcall('PTTL', name)
  return type(left) == 'number' and left >= 0 and {'string', '1'} or nil
end
