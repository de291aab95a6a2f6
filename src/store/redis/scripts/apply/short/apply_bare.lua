-- SPDX-License-Identifier: Apache-2.0
-- Gives back a key that has nothing but one hold: four fields. Statements, not a function (apply.lua says why).
-- Needs: answer, find, hold, key, kind, match, op, ops, owner, sub, try, who.
local got = try('HMGET', key, owner, FIELD_TOKEN, hold, ops)
local token, record, known = got[2], got[3], got[4]
if got[1] == '1' and token and record and known and find(token, '^[1-9]%d*$')
  and (#token <= 15 or tonumber(token) <= MAX_TOKEN) then
-- #include apply_whole
end
