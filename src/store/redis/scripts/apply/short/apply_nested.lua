-- SPDX-License-Identifier: Apache-2.0
-- A re-entry into the only hold of a session, or the release of a re-entry. Statements, not a function (apply.lua says why).
-- Needs: all, answer (nil), brief, flags, hold, key, kind, now, op, owner, prefix, space, who, common_aliases. It sets `answer`, unless the
-- key has anything else.
local total, owner_token, field, stored, ops_field, known, usual = nil, nil, nil, nil, nil, nil, true
for f = 1, #all, 2 do -- in any order: a hash with long values has none
  local name = all[f]
  local tag = name ~= owner and sub(name, 1, 2)
  if not tag then
    total = all[f + 1]
  elseif tag == FIELD_HOLD and not field then
    field, stored = name, all[f + 1]
  elseif tag == FIELD_OPS and not ops_field then
    ops_field, known = name, all[f + 1]
  elseif name == FIELD_TOKEN then
    owner_token = all[f + 1]
  elseif name ~= FIELD_WAITS and tag ~= FIELD_NOTE then
    usual = false
    break
  end
end
local enters = kind == KIND_ACQUIRE
local id = usual and total and owner_token and known and field and sub(field, #FIELD_HOLD + 1)
local count, granted, length, max_hold, tail = match(id and stored or '', NESTED_PATTERN)
local this_op = enters and op or op .. '\31'
usual = count and count == total and ops_field == FIELD_OPS .. id
  and (enters and sub(who, -#tail - 1) == '\31' .. tail or not enters and field == hold and who == tail and count ~= '1')
  and #owner_token <= 15 and find(owner_token, '^[1-9]%d*$') and #count <= 5 and #granted <= 15 and #length <= 15 and #max_hold <= 15
  and #this_op > 1 and not find(known, this_op, 1, true) and string.byte(tail, -1) ~= 31
local since = usual and granted + 0
local ends_at = usual and since + length
if usual and ends_at > now then
  local times, max_hold_left = count + (enters and 1 or -1), max_hold ~= '0' and since + max_hold - now or -1
  if enters then
    if string.byte(length) == ENDS_WITH_KEY then ends_at = math.min(ends_at, now + (tonumber(try('PTTL', key)) or 0)) end
    ends_at = math.max(ends_at, now + brief)
    length = format(INT, ends_at - since)
    usual = brief >= LEAST_EXPIRY and (max_hold == '0' or ends_at - now < max_hold_left)
      and (flags == '' or try('EXISTS', prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)) == 0)
      and try('PEXPIREAT', key, format(INT, ends_at)) == 1
  end
  if usual then
    local _, remembered = string.gsub(known, '\31', '\31')
    if remembered >= OPS_PER_HOLD then known = sub(known, find(known, '\31', 1, true) + 1) end
    local spelled = format(INT, times)
    local written = spelled .. '\31' .. granted .. '\31' .. length .. '\31' .. max_hold .. '\0310\031' .. tail
    if try('HSET', key, owner, spelled, field, written, ops_field, known .. this_op) == 0 then
      answer = enters and {ANSWER_GRANTED, owner_token + 0, id, times, times, ends_at - now, max_hold_left, 0, MODE_EXCLUSIVE, 0, 0, 0}
        or {ANSWER_RELEASED, times, times, 0, 0, '', 0}
    end
  end
end
