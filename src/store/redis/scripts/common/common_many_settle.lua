-- SPDX-License-Identifier: Apache-2.0
-- Writes down what a changed view of common_many or common_crowd means.
-- Needs: call, format, now, tell, common_beside, common_hold, common_many, common_renewal.
local crowded = 4 -- holds, from which on there is an index

-- Brings the index up to what the view says, and adds to `fields` what the hash is to say of it.
local function list_crowd(key, v, fields)
  if not v.index and #v.holds <= crowded then
    if v.counted then
      local ended = {FIELD_CROWD}
      for owner in pairs(v.ids) do ended[#ended + 1] = FIELD_IDS .. owner end
      for i = 1, #ended, 1000 do call('HDEL', key, unpack(ended, i, math.min(i + 999, #ended))) end
      call('DEL', beside(BESIDE_ENDS, key))
    end
    return
  end
  local narrow, index, entries, ids, taken = v.index ~= nil, v.index or beside(BESIDE_ENDS, key), {}, {}, {}
  local function enter(score, member) entries[#entries + 1], entries[#entries + 2] = format(INT, score), member end
  for _, h in ipairs(v.holds) do
    enter(h.deadline, FIELD_HOLD .. h.id)
    ids[h.owner] = ids[h.owner] and ids[h.owner] .. '\31' .. h.id or h.id
    taken[h.owner] = math.max(taken[h.owner] or 0, ends(h))
  end
  for owner, left in pairs(v.ids_left or {}) do ids[owner] = left end
  for owner, till in pairs(taken) do enter(-till, owner) end
  for slot, till in pairs(v.slots) do enter(-till, slot) end
  for owner, list in pairs(ids) do
    if v.ids[owner] ~= list then fields[#fields + 1], fields[#fields + 2] = FIELD_IDS .. owner, list end
  end
  if narrow then
    local ended = {}
    for _, field in ipairs(v.dead) do
      if not string.find(field, FIELDS_NOT_IN_INDEX) then ended[#ended + 1] = field end
    end
    if #ended > 0 then call('ZREM', index, unpack(ended)) end
  else
    call('DEL', index)
  end
  for i = 1, #entries, 1000 do call('ZADD', index, unpack(entries, i, math.min(i + 999, #entries))) end
  v.index, v.at = index, format(INT, now)
  fields[#fields + 1], fields[#fields + 2] = FIELD_CROWD, format(INT, call('ZCOUNT', index, 0, '+inf'))
end

local function has_left(v, owner) return not v.counts[owner] and not (v.counts_left and v.counts_left[owner]) end

local function wake_many(key, v, free)
  if not v.waits then return end
  v.waits = false
  tell(key, free)
end

-- Writes what a changed view means for the key as a whole. What frees memory comes first. `tell`
-- hears of what became free, where somebody waits. Answers whether nobody holds the key and nothing
-- keeps it back.
local function settle_many(key, v)
  local free = holds_nothing(v) and v.kept <= now
  if free then
    call('UNLINK', key, beside(BESIDE_ENDS, key))
    -- The mark may have gone with a permit before this one, and who stands in line not have come since.
    v.waits = v.waits or v.mode.limited
    wake_many(key, v, free)
    return true
  end
  for owner in pairs(v.written) do
    if has_left(v, owner) then v.dead[#v.dead + 1] = owner end
  end
  for owner in pairs(v.ids) do
    if has_left(v, owner) then v.dead[#v.dead + 1] = FIELD_IDS .. owner end
  end
  if (v.ended and v.mode.limited) or live_many(v) == 0 then
    if v.waits then v.dead[#v.dead + 1] = FIELD_WAITS end
    wake_many(key, v, free)
  end
  for i = 1, #v.dead, 1000 do
    call('HDEL', key, unpack(v.dead, i, math.min(i + 999, #v.dead)))
  end
  local fields = {FIELD_MODE, v.mark}
  for owner, count in pairs(v.counts) do
    if v.written[owner] ~= format(INT, count) then
      fields[#fields + 1], fields[#fields + 2] = owner, format(INT, count)
    end
  end
  for _, changed in ipairs(v.changed) do
    if type(changed) == 'string' then
      fields[#fields + 1], fields[#fields + 2] = changed, format(INT, v.slots[changed])
    elseif not changed.is_over then
      fields[#fields + 1], fields[#fields + 2] = FIELD_HOLD .. changed.id, record(changed)
    end
  end
  if v.kept > now then
    fields[#fields + 1], fields[#fields + 2] = FIELD_KEPT, format(INT, v.kept)
  end
  for owner, count in pairs(v.counts_left or {}) do
    fields[#fields + 1], fields[#fields + 2] = owner, format(INT, count)
  end
  list_crowd(key, v, fields)
  for i = 1, #fields, 1000 do call('HSET', key, unpack(fields, i, math.min(i + 999, #fields))) end
  local _, last = times_many(v)
  call('PEXPIREAT', key, format(INT, last))
  if v.index then call('PEXPIREAT', v.index, format(INT, last)) end
  return false
end
