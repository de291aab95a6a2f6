-- SPDX-License-Identifier: Apache-2.0
-- The op ids that a hold remembers, so that a retried command is not counted twice (protocol/key_layout.h).
--
-- `op` is an id with its terminator, byte 31, or '' if the request has none. Several daemons may attempt one sessionless
-- command, each under its own hold id. So after such an op, byte 30 may name the attempt that was granted, or no attempt
-- if several were: then none of them may undo it.

-- Returns where `op` begins, if the hold remembers it. The first search saves most calls the copy that the second needs.
local function contains(hold, op)
  return op ~= '' and hold.ops:find(op, 1, true) and ('\31' .. hold.ops):find('\31' .. op, 1, true)
end

local function count(hold)
  local _, entries = hold.ops:gsub('\31', '')
  local _, attempts = hold.ops:gsub('\30', '')
  return entries - attempts
end

-- Adds `op` for the attempt with this hold id. A full list drops its oldest op, but keeps those of several attempts
-- as long as it can.
local function add(hold, op, attempt)
  if op == '' then return end
  local sessionless = hold.who:byte(-1) == 31
  local ops = hold.ops .. op .. (sessionless and attempt ~= hold.id and '\30' .. attempt .. '\31' or '')
  hold.ops = ops
  local second = #ops > #op and ops:match(OVERFULL_OPS_PATTERN)
  if second and not sessionless then hold.ops = ops:sub(second) end
  if not second or not sessionless or count(hold) <= OPS_PER_HOLD then return end
  local from = 1
  while from <= #ops do
    local after = ops:find('\31', from, true) + 1
    local granted, next_op = ops:match('^\30([^\31]*)\31()', after)
    if granted ~= '' then
      hold.ops = ops:sub(1, from - 1) .. ops:sub(next_op or after)
      return
    end
    from = next_op
  end
  hold.ops = ops:match('^[^\31]*\31\30\31(.*)$')
end

-- Whether this attempt alone was granted the remembered `op`. The hold's own id stands for any single attempt.
local function belongs_to(hold, op, attempt)
  if hold.who:byte(-1) ~= 31 then return true end
  local granted = hold.ops:match('^\30([^\31]*)\31', contains(hold, op) + #op)
  return granted ~= '' and (attempt == hold.id or attempt == granted)
end

-- Replaces the remembered `op`, and the attempt after it.
local function replace(hold, op, text)
  local from = contains(hold, op)
  hold.ops = hold.ops:sub(1, from - 1) .. text .. hold.ops:sub(from + #op):gsub('^\30[^\31]*\31', '')
end

return {contains = contains, count = count, add = add, belongs_to = belongs_to, replace = replace}
