-- SPDX-License-Identifier: Apache-2.0
-- Some of the holds of a key that many have, by its index.
-- Needs: call, sub, common_record.
-- A view of `max` holds, from that place in the index on.
local function some_of_crowd(lock_key, index, max, from)
  local some, fields = {holds = {}, notes = {}, foreign = 0}, {}
  for _, field in ipairs(call('ZRANGE', index, from, from + max - 1)) do
    fields[#fields + 1], fields[#fields + 2] = field, FIELD_NOTE .. sub(field, 3)
  end
  local got = #fields > 0 and call('HMGET', lock_key, unpack(fields)) or {}
  for i = 1, #fields, 2 do
    local id = sub(fields[i], 3)
    some.holds[#some.holds + 1] = got[i] and parse_many(id, got[i]) or nil
    some.notes[id] = got[i + 1] or nil
  end
  return some
end
