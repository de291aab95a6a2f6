-- SPDX-License-Identifier: Apache-2.0
-- Wakes the daemon `first`, for which a key is reserved. If it does not listen on a channel of its own, as the last release does not,
-- all daemons that wait for the key are woken. Statements, not a function (apply.lua says why).
-- Needs: channel (the key's), first, try.
if try(WAKE, channel .. '\31' .. first, first) ~= 1 then try(WAKE, channel, first) end
