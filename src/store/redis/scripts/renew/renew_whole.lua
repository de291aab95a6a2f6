-- SPDX-License-Identifier: Apache-2.0
-- Renewals that must read more of the lock than the hold's own record.
-- Needs: answer, answer_renewed, now, renew_one_of_many, common_aliases, common_beside, common_hold, common_prolonged,
-- common_record, common_renewal.
-- #include common_publish
-- #include common_view
-- #include common_settle
local many_parts
local function many()
  if not many_parts then
-- #include common_many
-- #include common_crowd
-- #include common_many_settle
    many_parts = {view = view_many, settle = settle_many, narrow = view_crowd, look = look_crowd,
      live = live_many}
  end
  return many_parts
end

local function gone_of_many(key, all, owner)
  local v = many().view(all)
  if not v then return answer(ANSWER_NO_LOCK, 0, 0) end
  if #v.dead > 0 then many().settle(key, v) end
  answer(ANSWER_HOLD_GONE, #v.holds > 0 and 1 or 0, v.counts[owner] or 0)
end

-- The same of a key that many hold, where the index says enough. Answers whether it did.
local function gone_of_crowd(context, key, owner, id, who)
  local fields = redis.pcall('HLEN', key)
  if type(fields) ~= 'number' or fields <= context.few then return false end
  local ok, v = pcall(many().narrow, key, owner, id, context.watched)
  if not ok or not v or find_hold(v, owner, who, id) then return false end
  if #v.dead > 0 then many().settle(key, v) end
  answer(ANSWER_HOLD_GONE, many().live(v) > 0 and 1 or 0, v.counts[owner] or 0)
  if context.watched then pcall(context.watched, key, v.before, KIND_OTHER, id, nil, many().look(key, v), v.others > 0) end
  return true
end

local function renew(key, all, owner, id, who, lease)
  for i = 1, #all, 2 do
    if all[i] == FIELD_MODE then
      if not renew_one_of_many(key, owner, id, who, lease) then gone_of_many(key, all, owner) end
      return
    end
  end
  local v = view(key, all)
  if not v then return answer(ANSWER_NO_LOCK, 0, 0) end
  local h = find_hold(v, owner, who, id)
  if not h then
    if #v.dead > 0 or (#all > 0 and v.total == 0 and v.kept <= now) then settle(key, v) end
    return answer(ANSWER_HOLD_GONE, v.total > 0 and 1 or 0, v.owner == owner and v.total or 0)
  end
  h.who, h.deadline = who, prolonged(h.deadline, h.max_hold_end, lease)
  settle(key, v, {FIELD_HOLD .. id, record(h)})
  answer_renewed(h.deadline, h.max_hold_end)
end
