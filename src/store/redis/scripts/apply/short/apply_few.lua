-- SPDX-License-Identifier: Apache-2.0
-- Reads a key that a few readers or permits hold, each owner once and with nothing kept back, and that nobody waits for.
-- Statements, not a function (apply.lua says why).
-- Needs: all, hold, now, ops, owner, common_aliases. `plain` says whether the key is such a one. `own_tail` and `own_ops` belong to
-- this request's hold; `others` and `others_end` count the other holds, and say when the last one ends.
local plain, mark, shared_token, has_owner, own_tail, own_ops = true, nil, nil, false, nil, nil
local others, owners, others_end = 0, 0, 0
for f = 1, #all, 2 do
  local field, value = all[f], all[f + 1]
  local tag = sub(field, 1, 2)
  if tag == FIELD_HOLD then
    local granted, length, rest = match(value, PLAIN_SHARED_PATTERN)
    local ends_at = granted and granted + length or 0
    plain = ends_at > now and ends_at <= MAX_TOKEN and rest - #granted - #length <= PLAIN_SHARED_REST
    if field == hold then
      own_tail = plain and sub(value, rest)
    else
      others = others + 1
      if ends_at > others_end then others_end = ends_at end
    end
  elseif tag == FIELD_OPS then
    if field == ops then own_ops = value end
  elseif field == FIELD_MODE then
    mark = value
  elseif field == FIELD_TOKEN then
    plain, shared_token = #value <= 15 and find(value, '^[1-9]%d*$'), value
  elseif tag ~= FIELD_NOTE then
    plain = value == '1' and string.byte(field) ~= FIELD_MARK
    owners, has_owner = owners + 1, has_owner or field == owner
  end
  if not plain then break end
end
plain = plain and owners == others + (own_tail and 1 or 0)
