-- SPDX-License-Identifier: Apache-2.0
-- Any renewal, whatever the lock has. It sets `renew_key`.
-- Needs: answers, call, expiry_of, few, find, format, match, now, prefix, renew_key, short, space, state_key, sub, watched.
-- #include common_prolonged
local which -- of the locks is at hand, counted from 0
local function answer(code, a, b)
  local n = #answers
  answers[n + 1], answers[n + 2], answers[n + 3], answers[n + 4] = which, code, a, b
  answers[n + 5], answers[n + 6], answers[n + 7] = 0, 0, 0
end

local function answer_renewed(deadline, max_hold_end)
  answer(ANSWER_RENEWED, deadline - now, max_hold_end > 0 and max_hold_end - now or -1)
end

-- #include renew_rest

-- `known`: as renew_one_of_owner wants it, where that was read.
local function renew_one(key, owner, id, who, lease, known)
  if string.byte(lease) == RENEW_ONE_OF_SEVERAL then
    lease = sub(lease, 2)
    if string.byte(lease) == RENEW_AGREED then
-- #include renew_agreed
    end
    if short and renew_one_of_several(key, owner, id, who, lease) then return end
  end
  if short then
    known = known or call('HMGET', key, FIELD_HOLD .. id, owner, FIELD_TOKEN, FIELD_DELAY)
    if renew_one_of_owner(key, owner, id, who, lease, known) then return end
  end
  local all = call('HGETALL', key)
  renew(key, all, owner, id, who, lease)
  if watched then pcall(watched, key, all, KIND_OTHER) end
end

-- What the server refuses is refused of that lock alone.
renew_key = function(place, key, ...)
  which = place
  local ok, refused = pcall(renew_one, key, ...)
  if ok then return end
  local text = type(refused) == 'table' and refused.err or tostring(refused)
  if find(text, 'WRONGTYPE', 1, true) then answer(ANSWER_NO_LOCK, 0, 0) else answer(ANSWER_REFUSED, text, 1) end
end
