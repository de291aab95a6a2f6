-- SPDX-License-Identifier: Apache-2.0
-- A key that many hold has an index beside it (key_layout.h), so that a step reads what it is about and not all of them.
-- Needs: call, now, sub, common_beside, common_hold, common_many, common_record.
local portion = 16 -- holds that are over and are dropped in one call, no fewer than join in one

local function split_ids(text)
  local ids = {}
  for id in string.gmatch(text, '[^\31]+') do ids[#ids + 1] = id end
  return ids
end

-- Those of its holds that the view has seen, as they stand now in the hash, for common_watch.
local function look_crowd(key, v)
  local all, fields = {FIELD_MODE, v.mark, FIELD_TOKEN, v.token or '0'}, {}
  for i, id in ipairs(v.seen) do fields[2 * i - 1], fields[2 * i] = FIELD_HOLD .. id, FIELD_NOTE .. id end
  local got = #fields > 0 and call('HMGET', key, unpack(fields)) or {}
  for i, field in ipairs(fields) do
    if got[i] then all[#all + 1], all[#all + 2] = field, got[i] end
  end
  return all
end

-- What `owner` has of the key, and what of it is over, as view_many; with `others`, how many holds of others live,
-- and `others_taken`, how many parts of the key are theirs. `id`: whether a hold of somebody else has it. Nil: the
-- index does not say enough. `tells`: for those who watch, `before` is what was read, of the holds `seen`.
local function view_crowd(key, owner, id, tells)
  local index = beside(BESIDE_ENDS, key)
  local got = call('HMGET', key, FIELD_MODE, FIELD_CROWD, FIELD_TOKEN, FIELD_WRITER, FIELD_KEPT, FIELD_WAITS, owner, FIELD_IDS .. owner, FIELD_HOLD .. id)
  local v = {holds = {}, notes = {}, counts = {}, written = {}, dead = {}, changed = {}, slots = {}, kept = 0,
    ids = {}, ids_left = {}, counts_left = {}, foreign = 0, writer = 0, index = index, at = string.format(INT, now),
    waits = got[6] and true, seen = {}}
  if not got[1] or not got[2] or not mode_many(v, got[1]) then return nil end
  if whole(got[2], MAX_NUMBER) ~= call('ZCOUNT', index, 0, '+inf') then return nil end
  v.token = got[3] or nil
  if got[3] and (whole(got[3], MAX_TOKEN) or 0) < 1 then return nil end
  if got[4] then
    v.writer, v.writer_mark = whole(got[4], MAX_TOKEN), got[4]
  end
  if got[5] then v.kept = whole(got[5], MAX_TOKEN) end
  if got[7] and not whole(got[7], MAX_NUMBER) or not v.writer or not v.kept then return nil end
  if not got[7] ~= not got[8] then return nil end -- removed from outside
  if got[8] then v.written[owner], v.ids[owner] = got[7], got[8] end

  local own = split_ids(got[8] or '')
  if #own > HOLDS_OF_OWNER then return nil end -- of an earlier daemon
  local names, known = {}, {}
  local function read(field)
    if known[field] then return end
    known[field], names[#names + 1], v.seen[#v.seen + 1] = true, field, sub(field, 3)
  end
  for _, mine in ipairs(own) do read(FIELD_HOLD .. mine) end
  if portion > 0 then
    for _, field in ipairs(call('ZRANGEBYSCORE', index, 0, v.at, 'LIMIT', 0, math.min(4, portion))) do read(field) end
  end
  if got[9] then read(FIELD_HOLD .. id) end
  local over, over_of, mine_till = {}, {}, 0
  local records = #names > 0 and call('HMGET', key, unpack(names)) or {}
  for i, field in ipairs(names) do
    local h = records[i] and parse_many(v.seen[i], records[i])
    if not h or (i <= #own and h.owner ~= owner) then return nil end
    if h.owner == owner and i > #own then return nil end
    if i <= #own then mine_till = math.max(mine_till, ends(h)) end
    if h.deadline <= now then
      over[#over + 1] = h
      portion = portion - 1
      over_of[h.owner] = over_of[h.owner] or {count = 0, ids = {}}
      local of = over_of[h.owner]
      of.count, of.ids[h.id], of.till = of.count + h.count, true, math.max(of.till or 0, ends(h))
    elseif i <= #own then
      h.ops = call('HGET', key, FIELD_OPS .. h.id) or ''
      v.holds[#v.holds + 1] = h
      v.counts[owner] = (v.counts[owner] or 0) + h.count
    elseif h.id == id then
      v.used = true
    else
      return nil -- it was renewed by somebody who does not know the index
    end
    -- What was kept back under the same id before is not told apart here.
    if v.mode.limited and (ends(h) > now and h.deadline <= now or h.min_end > now or h.delay > 0)
      and call('ZSCORE', index, FIELD_KEPT .. h.id) then return nil end
  end

  v.others = call('ZCOUNT', index, '(' .. v.at, '+inf') - #v.holds
  v.others_taken = call('ZCOUNT', index, '-inf', '(-' .. v.at) - (mine_till > now and 1 or 0)
  local owners = {}
  for other in pairs(over_of) do
    if other ~= owner then owners[#owners + 1], owners[#owners + 2] = other, FIELD_IDS .. other end
  end
  local lists = #owners > 0 and call('HMGET', key, unpack(owners)) or {}
  for i = 1, #owners, 2 do
    local other, of, left = owners[i], over_of[owners[i]], {}
    if not lists[i] or not lists[i + 1] then return nil end
    v.written[other], v.ids[other] = lists[i], lists[i + 1]
    for _, held in ipairs(split_ids(lists[i + 1])) do
      if not of.ids[held] then left[#left + 1] = held end
    end
    if #left > 0 then
      if of.till > now and v.mode.limited then return nil end
      v.counts_left[other], v.ids_left[other] = lists[i] - of.count, table.concat(left, '\31')
      if v.counts_left[other] < 1 then return nil end
    elseif of.till > now then
      v.others_taken = v.others_taken - 1
    end
  end
  if tells then v.before = look_crowd(key, v) end
  end_all_many(v, over)
  if v.others == 0 and v.others_taken > 0 and not v.mode.limited then -- kept back by holds that were not read
    local till = call('ZRANGE', index, 0, 1, 'WITHSCORES')
    v.kept = math.max(v.kept, -(till[1] == owner and till[4] or till[2]))
  end
  for _, slot in ipairs(call('ZRANGEBYSCORE', index, '-' .. v.at, '(0', 'LIMIT', 0, 16)) do
    if sub(slot, 1, 2) == FIELD_KEPT then v.dead[#v.dead + 1], v.ended = slot, true end
  end
  return v
end
