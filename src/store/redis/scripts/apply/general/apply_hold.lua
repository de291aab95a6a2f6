-- SPDX-License-Identifier: Apache-2.0
-- What a request of apply.lua does to a hold, whether one owner has the key or several may.
-- Needs: known_ops, now, common_aliases, common_prolonged, common_renewal.

-- A hold that the acquire `ask` begins, without a count yet.
local function new_hold(ask)
  return {id = ask.id, who = ask.who, count = 0, granted = now, deadline = 0,
    max_hold_end = ask.max_hold ~= '0' and now + ask.max_hold or 0, min_end = now + ask.min_hold,
    ops = '', delay = 0}
end

local function remember(h, op, attempt)
  if op == '' then return end
  h.ops = h.ops .. op .. '\31'
  if attempt ~= h.id and string.byte(h.who, -1) == 31 then h.ops = h.ops .. '\30' .. attempt .. '\31' end
  local _, parts = string.gsub(h.ops, '\31', '')
  if parts > OPS_PER_HOLD and not find(h.ops, '\30', 1, true) then
    h.ops = sub(h.ops, find(h.ops, '\31', 1, true) + 1) -- the oldest one
  elseif parts > OPS_PER_HOLD and known_ops().count(h) > OPS_PER_HOLD then
    known_ops().forget_oldest(h)
  end
end

-- One count more, and at least the lease that the acquire asks for.
local function take_count(h, ask)
  h.count = h.count + 1
  h.deadline = prolonged(h.deadline, h.max_hold_end, ask.lease)
  remember(h, ask.op, ask.id)
end

-- What the release `ask` takes off the hold. Answers how many counts (nil where it was done before, or may have been, or
-- there is nothing to undo), and until when what the hold had is kept back, if those were the last.
local function give_counts(h, ask)
  local kind, op = ask.kind, ask.op
  local known = remembers(h, op)
  if kind == KIND_UNDO then
    if not known then return nil end
    if not known_ops().is_of(h, op, ask.id) then return 0, 0 end
    h.count = h.count - 1
    known_ops().replace(h, op, '\31')
    return 1, 0
  elseif kind == KIND_RELEASE_AGAIN and not known then
    known = known_ops().count(h) >= OPS_PER_HOLD
  end
  if known and kind ~= KIND_RELEASE_HOLD then return nil end
  local given = kind == KIND_RELEASE_HOLD and h.count or 1
  h.count = h.count - given
  remember(h, op, h.id)
  return given, math.max(h.min_end, kind == KIND_RELEASE_HOLD and now + h.delay or 0)
end

local function fields_of(h) return {FIELD_HOLD .. h.id, record(h), FIELD_OPS .. h.id, h.ops} end
