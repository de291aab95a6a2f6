-- SPDX-License-Identifier: Apache-2.0
-- Several servers keep the hold together, and agree on its token and its count. Statements, not a function (apply.lua
-- says why).
-- Needs: answers, call, format, id, key, lease, match, owner, renew_one, state_key, who.
local token, count, plain = match(lease, '^.(%d+),(%d+),(.*)$')
renew_one(key, owner, id, who, plain)
if answers[#answers - RENEWAL_CELLS + 2] == ANSWER_RENEWED then
  local got = call('HMGET', key, FIELD_HOLD .. id, owner, FIELD_TOKEN)
  local mark, before, after = match(got[1], '^(%D*)(%d+)(\31.*)$')
  if before ~= count then
    call('HSET', key, FIELD_HOLD .. id, mark .. count .. after, owner, format(INT, got[2] + count - before))
  end
  if token ~= '0' and got[3] ~= token then call('HSET', key, FIELD_TOKEN, token) end
  local last = call('HGET', state_key, STATE_TOKEN)
  if (tonumber(last or 0) or 0) < tonumber(token) then call('HSET', state_key, STATE_TOKEN, token) end
end
do return end
