-- SPDX-License-Identifier: Apache-2.0
-- Reads a key that has one exclusive hold, for a re-entry or its release. Statements, not a function (apply.lua says why).
-- Needs: all, owner, find, match, sub. `usual` says whether the key is such a one, and this owner's. The other names are the hold's fields
-- and the parts of its record; `tail` is its epoch and session.
local total, owner_token, field, stored, ops_field, known_ops, usual = nil, nil, nil, nil, nil, nil, true
for f = 1, #all, 2 do -- in any order: a hash with long values has none
  local name = all[f]
  local tag = name ~= owner and sub(name, 1, 2)
  if not tag then
    total = all[f + 1]
  elseif tag == FIELD_HOLD and not field then
    field, stored = name, all[f + 1]
  elseif tag == FIELD_OPS and not ops_field then
    ops_field, known_ops = name, all[f + 1]
  elseif name == FIELD_TOKEN then
    owner_token = all[f + 1]
  elseif name ~= FIELD_WAITS and tag ~= FIELD_NOTE then
    usual = false
    break
  end
end
local id = usual and total and owner_token and known_ops and field and sub(field, #FIELD_HOLD + 1)
local count, granted, length, max_hold, tail = match(id and stored or '', NESTED_PATTERN)
usual = count and count == total and ops_field == FIELD_OPS .. id and string.byte(tail, -1) ~= 31
  and #owner_token <= 15 and find(owner_token, '^[1-9]%d*$') and #count <= 5 and #granted <= 15 and #length <= 15 and #max_hold <= 15
