-- SPDX-License-Identifier: Apache-2.0
-- The same as force_many of a key that many have, by its index: what is done has to do with the holds that are meant, and
-- of more than some the rest is for the next call. Each function answers false where the index does not say enough.
-- `force` is the request, as force.lua describes it.
-- Needs: now, common_aliases, common_crowd, common_crowd_next, common_holders, common_many, common_many_settle, common_publish,
-- common_record.
local at_a_time = 32 -- holds whose end is fixed in one call

local function force_one_of_crowd(force)
  local value = call('HGET', force.lock, FIELD_HOLD .. force.chosen)
  local found = value and parse_many(force.chosen, value)
  if value and not found then return false end
  local v = view_crowd(force.lock, found and found.owner or '', force.chosen, force.watched)
  if not v then return false end
  local rows, over, mine, place = {}, now, nil, nil
  for i, h in ipairs(v.holds) do
    if force.is_meant(h) then mine, place = h, i end
  end
  if v.others + #v.holds == (mine and 1 or 0) then return false end -- what is kept back is not all in the view
  if mine then
    rows = holders({holds = {mine}, notes = {[force.chosen] = call('HGET', force.lock, FIELD_NOTE .. force.chosen)}, foreign = 0}, 1)
  end
  if mine and force.at_once then
    table.remove(v.holds, place)
    end_many(v, mine)
    local left = v.counts[mine.owner] - mine.count
    v.counts[mine.owner] = left > 0 and left or nil
  elseif mine then
    over = force.fix_end(mine)
  end
  if (force.at_once or force.within) and (mine or #v.dead > 0) then settle_many(force.lock, v) end
  return force.answer(mine and 1 or 0, over, rows, v.mode.number, nil, v.before,
    force.watched and look_crowd(force.lock, v), v.others > 0)
end

local function fix_some_of_crowd(force)
  local v = view_crowd(force.lock, '', '')
  if not v then return false end
  local some, more = next_of_crowd(force.lock, v, at_a_time, ARGV[FORCE_AFTER])
  local rows, _, over = holders(some, MAX_HOLDERS), times_many(v)
  for _, h in ipairs(some.holds) do over = math.max(over, now, force.fix_end(h)) end
  return force.answer(#some.holds, over, rows, v.mode.number, more)
end

-- Nothing of the key is left. Nobody watches, who would have to be told of each.
local function end_crowd(force)
  local v = view_crowd(force.lock, '', '')
  if not v then return false end
  local rows = holders(next_of_crowd(force.lock, v, MAX_HOLDERS, ''), MAX_HOLDERS)
  call('UNLINK', force.lock, v.index)
  if v.waits or v.mode.limited then tell(force.lock) end
  return force.answer(v.others, now, rows, v.mode.number)
end
