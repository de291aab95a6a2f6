-- SPDX-License-Identifier: Apache-2.0
-- What happens to one hold that goes on, whether one owner has the key or several may.
-- Needs: format.
local function record(h)
  h.with_key = false -- its deadline stands in the record from now on
  local lease, max_hold, min_hold = h.deadline - h.granted, h.max_hold_end > 0 and h.max_hold_end - h.granted or 0, h.min_end - h.granted
  if not h.owner then return format(RECORD_FORMAT, h.count, h.granted, lease, max_hold, min_hold, h.who) end
  return format(SHARED_RECORD_FORMAT, h.count, h.granted, lease, max_hold, min_hold, h.delay, h.number, h.who, h.owner)
end

local function remembers(h, op)
  return op ~= '' and string.find('\31' .. h.ops, '\31' .. op .. '\31', 1, true) ~= nil
end

-- How far the epoch in `who` is ahead of the hold's (negative: behind); nil if they belong to different sessions.
local function epoch_lead(who, h)
  if h.who == who then return 0 end
  local epoch, session = string.match(who, '^(%d+)(\31.*)$')
  local stored, its = string.match(h.who, '^(%d+)(\31.*)$')
  return its == session and epoch - stored or nil
end

-- The hold that `who` may change and its place: one of the same epoch, or else of a smaller one. If there is none, the third
-- result says whether a greater epoch has it.
local function find_hold(v, owner, who, id)
  local earlier, superseded
  for i, h in ipairs(v.holds) do
    if (h.owner or v.owner) == owner and (not id or h.id == id) then
      local lead = epoch_lead(who, h)
      if lead == 0 then return h, i end
      if lead and lead > 0 then earlier = i elseif lead then superseded = true end
    end
  end
  if earlier then return v.holds[earlier], earlier end
  return nil, nil, superseded
end
