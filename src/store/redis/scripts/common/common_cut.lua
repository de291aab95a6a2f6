-- SPDX-License-Identifier: Apache-2.0
-- No hold lasts past its max hold, however it is taken or renewed. A statement, not a function (apply.lua says why).
-- Needs: deadline, max_hold_end (0: none). It moves `deadline`.
if max_hold_end > 0 and deadline > max_hold_end then deadline = max_hold_end end
