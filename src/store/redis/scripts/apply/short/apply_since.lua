-- SPDX-License-Identifier: Apache-2.0
-- The record of a request that was alone (op_value) is to have another time of the grant: `who` is what comes after that, as it
-- is of others. Statements, not a function (apply.lua says why).
-- Needs: find, fresh, sub, who.
if fresh then who, fresh = sub(who, (find(who, '\31', 3, true))), nil end
