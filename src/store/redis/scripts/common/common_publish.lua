-- SPDX-License-Identifier: Apache-2.0
-- Wakes those who wait for a key, in whichever daemon.
-- Needs: beside.
local function tell(key) redis.pcall(WAKE, beside(BESIDE_FREE, key), '') end
