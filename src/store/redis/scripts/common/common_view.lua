-- SPDX-License-Identifier: Apache-2.0
-- What is in a lock's hash (key_layout.h) that one owner has, without the holds that are over, or nil where it is no lock.
-- Needs: match, now, sub, common_hold.
local function view(key, all)
  local v = {holds = {}, notes = {}, dead = {}, total = 0, foreign = 0, kept = 0, delay = 0, owner = false, token = false}
  local records, ops, byte = {}, {}, string.byte
  for i = 1, #all, 2 do
    local field, value = all[i], all[i + 1]
    local kind = sub(field, 1, 2)
    if byte(field) ~= FIELD_MARK then
      local count = whole(value, MAX_NUMBER)
      if v.owner or not count then return nil end
      v.owner, v.total = field, count
    elseif kind == FIELD_HOLD then
      local h = hold_of(sub(field, 3), match(value, RECORD_PATTERN))
      if not h then return nil end
      records[#records + 1] = h
    elseif kind == FIELD_TOKEN then
      if (whole(value, MAX_TOKEN) or 0) < 1 then return nil end
      v.token = value
    elseif kind == FIELD_WAITS then
      v.waits = true
    elseif kind == FIELD_NOTE then
      v.notes[sub(field, 3)] = value
    elseif kind == FIELD_OPS then
      ops[sub(field, 3)] = value
    elseif kind == FIELD_RESERVED then
      v.reserved = value
    elseif kind == FIELD_DELAY then
      v.delay = whole(value, MAX_NUMBER)
      if not v.delay then return nil end
    elseif kind == FIELD_KEPT then
      v.kept = field == FIELD_KEPT and whole(value, MAX_TOKEN)
      if not v.kept then return nil end
    else
      return nil
    end
  end
  local ours, live, with_key = 0, 0, false
  for _, h in ipairs(records) do ours, with_key = ours + h.count, with_key or h.with_key end
  -- Where no hold of ours was ever there, the field alone is the lock, whatever its count.
  if v.owner then v.foreign = math.max(ours == 0 and 1 or 0, v.total - ours) end
  if v.foreign > 0 or with_key then
    local ttl = redis.call('PTTL', key)
    v.foreign_until = ttl < 0 and math.huge or now + ttl
  end
  for _, h in ipairs(records) do
    if h.with_key then h.deadline = math.min(h.deadline, v.foreign_until) end
    h.ops, h.delay = ops[h.id] or '', v.delay
    if h.deadline > now then
      live = live + h.count
      v.holds[#v.holds + 1] = h
    else
      v.kept = math.max(v.kept, ends(h))
      bury(v, h)
    end
  end
  if not v.owner then -- its owner was removed from outside, and its holds with it
    v.holds, v.total = {}, 0
    return v
  end
  v.total = live + v.foreign
  return v
end
