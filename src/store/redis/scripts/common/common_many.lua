-- SPDX-License-Identifier: Apache-2.0
-- What is in the hash of a key that several may hold at once (it has the field FIELD_MODE; key_layout.h), without the
-- holds that are over; nil where it is no lock.
-- Needs: call, now, sub, common_hold, common_record.
-- #include common_modes
-- A view knows all holds, or those that matter for whom it was made (common_crowd), and how many others there are.
local function live_many(v) return #v.holds + (v.others or 0) end

-- A hold is over; what it had is kept back until then. A permit stays with its owner while that
-- holds it in another way: by several, the one with the least id has what is kept.
local function keep_many(v, h, till)
  if till <= now then return end
  if not v.mode.limited then
    v.kept = math.max(v.kept, till)
    return
  end
  local heir
  for _, other in ipairs(v.holds) do
    if other.owner == h.owner and (not heir or other.id < heir.id) then heir = other end
  end
  if heir then
    if till > heir.min_end then
      heir.min_end = till
      v.changed[#v.changed + 1] = heir
    end
    return
  end
  local slot = FIELD_KEPT .. h.id
  while v.slots[slot] do slot = slot .. '+' end -- an id that was used before
  v.slots[slot] = till
  v.changed[#v.changed + 1] = slot
end

local function end_many(v, h)
  bury(v, h)
  v.ended, h.is_over = true, true
end

-- However many holds of an owner are over, it was one permit that he had. One who was removed from outside has no
-- holds, and nothing is kept back for him.
local function end_all_many(v, over)
  if #over == 0 then return end
  local last = {}
  for _, h in ipairs(over) do
    end_many(v, h)
    local before = last[h.owner]
    last[h.owner] = before and ends(before) > ends(h) and before or h
  end
  for owner, h in pairs(last) do
    if v.written[owner] then keep_many(v, h, ends(h)) end
  end
end

-- `mark` is what FIELD_MODE has: the letter of the mode, and its limit where it has one. Answers whether it is known.
local function mode_many(v, mark)
  local limit = sub(mark, 2)
  v.mark, v.mode, v.limit = mark, modes[sub(mark, 1, 1)], 0
  if mark == '' or not v.mode then return false end
  if not v.mode.limited then return limit == '' end
  v.limit = whole(limit, MAX_NUMBER) or 0
  return v.limit > 0
end

local function view_many(all)
  local v = {holds = {}, notes = {}, counts = {}, written = {}, dead = {}, changed = {}, slots = {}, kept = 0,
    ids = {}, foreign = 0, writer = 0}
  local records, ops, byte = {}, {}, string.byte
  for i = 1, #all, 2 do
    local field, value = all[i], all[i + 1]
    local kind = sub(field, 1, 2)
    if byte(field) ~= FIELD_MARK then
      if not whole(value, MAX_NUMBER) then return nil end
      v.written[field] = value
    elseif kind == FIELD_HOLD then
      local h = parse_many(sub(field, 3), value)
      if not h then return nil end
      records[#records + 1] = h
    elseif kind == FIELD_MODE then
      if not mode_many(v, value) then return nil end
    elseif field == FIELD_CROWD then
      v.counted = true
    elseif kind == FIELD_IDS then
      v.ids[sub(field, 3)] = value
    elseif kind == FIELD_TOKEN then
      if (whole(value, MAX_TOKEN) or 0) < 1 then return nil end
      v.token = value
    elseif kind == FIELD_WAITS then
      v.waits = true
    elseif kind == FIELD_WRITER then
      v.writer = whole(value, MAX_TOKEN)
      if not v.writer then return nil end
    elseif kind == FIELD_NOTE then
      v.notes[sub(field, 3)] = value
    elseif kind == FIELD_OPS then
      ops[sub(field, 3)] = value
    elseif kind == FIELD_KEPT then
      local till = whole(value, MAX_TOKEN)
      if not till then return nil end
      if field == FIELD_KEPT then
        v.kept = till
      elseif till > now then
        v.slots[field] = till
      else
        v.dead[#v.dead + 1] = field
        v.ended = true
      end
    else
      return nil
    end
  end
  local over = {}
  for _, h in ipairs(records) do
    h.ops = ops[h.id] or ''
    if h.deadline > now and v.written[h.owner] then
      v.holds[#v.holds + 1] = h
      v.counts[h.owner] = (v.counts[h.owner] or 0) + h.count
    else
      over[#over + 1] = h
    end
  end
  end_all_many(v, over)
  return v
end

-- When the key, or a permit of it, which an owner has until the last of his holds is over, can be free without a
-- release at the earliest; and when it is at the latest.
local function times_many(v)
  local first, last, owners = math.huge, v.kept, {}
  if v.index then
    first = call('ZREVRANGEBYSCORE', v.index, '(-' .. v.at, '-inf', 'WITHSCORES', 'LIMIT', 0, 1)[2] or -first
    return -first, math.max(last, -(call('ZRANGE', v.index, 0, 0, 'WITHSCORES')[2] or 0))
  end
  for _, h in ipairs(v.holds) do owners[h.owner] = math.max(owners[h.owner] or 0, ends(h)) end
  for _, till in pairs(owners) do
    first, last = math.min(first, till), math.max(last, till)
  end
  for _, till in pairs(v.slots) do
    first, last = math.min(first, till), math.max(last, till)
  end
  return first, last
end

local function holds_nothing(v)
  return live_many(v) == 0 and next(v.slots) == nil and (v.others_taken or 0) == 0
end
