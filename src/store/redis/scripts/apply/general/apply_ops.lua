-- SPDX-License-Identifier: Apache-2.0
-- The ops that a hold remembers, and whose they are (key_layout.h). A session's are known to its daemon only, and are
-- whoever's asks; that of a bare lease is one attempt's, which has a hold id of its own, until another is told of it, too.
-- Needs: common_aliases.

local function count_ops(held)
  local _, entries = string.gsub(held.ops, '\31', '')
  local _, attempts = string.gsub(held.ops, '\30', '')
  return entries - attempts
end

-- Puts `instead` in the place of an op that is remembered, and of whose it is. An undone op keeps its place, so that a
-- hold that has forgotten some still has as many as it can have.
local function replace_op(held, done, instead)
  local from, to = find('\31' .. held.ops, '\31' .. done .. '\31', 1, true)
  held.ops = sub(held.ops, 1, from - 1) .. instead .. string.gsub(sub(held.ops, to), '^\30[^\31]*\31', '')
end

-- The oldest one, but for those that several were told of: they count on it, and its first attempt may still undo it.
local function forget_oldest(held)
  local from, first_end = 1, nil
  while from <= #held.ops do
    local last = find(held.ops, '\31', from, true)
    local other = match(held.ops, '^\30([^\31]*)\31', last + 1)
    local next_one = other and last + #other + 3 or last + 1
    first_end = first_end or next_one
    if other ~= '' then
      held.ops = sub(held.ops, 1, from - 1) .. sub(held.ops, next_one)
      return
    end
    from = next_one
  end
  held.ops = sub(held.ops, first_end)
end

-- Whether only that attempt was told of an op that is remembered. The hold's own id stands for whichever it was: by that a
-- grant is named once it was told.
local function is_of(held, done, whose)
  if string.byte(held.who, -1) ~= 31 then return true end
  local _, to = find('\31' .. held.ops, '\31' .. done .. '\31', 1, true)
  local other = match(held.ops, '^\30([^\31]*)\31', to)
  return other ~= '' and (whose == held.id or whose == other)
end

-- The acquire `ask` is told what its op got before, under the hold `held`. Who only asks (FLAG_REPLAY_ONLY) does not rely on it.
local function share_op(key, held, ask)
  if find(ask.flags, FLAG_REPLAY_ONLY, 1, true) or is_of(held, ask.op, ask.id) then return end
  replace_op(held, ask.op, ask.op .. '\31\30\31')
  call('HSET', key, FIELD_OPS .. held.id, held.ops)
end
