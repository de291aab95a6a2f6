-- SPDX-License-Identifier: Apache-2.0
-- The name of what lies beside a lock (BESIDE_LINE, BESIDE_FREE, BESIDE_ENDS; key_layout.h).
-- Needs: prefix, space, sub.
local function beside(what, key) return prefix .. what .. space .. sub(key, #prefix + 1) end
