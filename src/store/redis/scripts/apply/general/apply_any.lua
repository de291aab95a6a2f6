-- SPDX-License-Identifier: Apache-2.0
-- Any request, whatever the lock has.
-- Needs: alive, now, tell, common_aliases, common_answers, common_beside.
-- #include common_hold
-- #include common_renewal
-- #include common_prolonged
-- #include common_view
-- #include common_settle
-- #include common_holders
-- #include common_is_many
-- #include apply_owner
-- #include apply_groups
local take
local function taking()
  if not take then
-- #include apply_take
    take = take_or_wait
  end
  return take
end
local function passing_on()
-- #include apply_pass_on
  return pass_on
end
-- What is asked for, by names.
local function read(values)
  local kind, owner, hold, ops, who, op, flags, note, brief = unpack(values, 1, 9)
  if kind == KIND_PASS_ON then return {kind = kind, number = owner, how = hold, daemon = ops} end
  local ask = {kind = kind, owner = owner, id = sub(hold, #FIELD_HOLD + 1), who = who, op = op, flags = flags, note = note}
  if kind == KIND_ACQUIRE then
    ask.op = sub(op, 1, -2)
    ask.lease, ask.max_hold, ask.min_hold, ask.who = match(who, REST_OF_RECORD_PATTERN)
    if string.byte(ask.lease) == ENDS_WITH_KEY and #ask.lease > 1 then ask.lease = format(INT, math.abs(brief)) end
  end
  return ask
end
-- Does what is asked for. `found` is what the lock has; `wide`: that is too much to read it all, and was not read.
-- Answers the row, then the view of a lock that many have, where that was enough, and else what the lock had.
local function carry_any(step, lock, values, found, wide)
  local request = read(values)
  local kind, narrow, what = request.kind, wide and view_of(step, lock, request) or nil, nil
  if wide and not narrow then found = try('HGETALL', lock) end
  if found.err then
-- #include common_string_lock
    found = string_lock(lock) or found
  end
  if found.err then
    return find(found.err, 'WRONGTYPE', 1, true) and {ANSWER_NO_LOCK} or {ANSWER_REFUSED, found.err, 0}, nil, found
  elseif kind == KIND_ACQUIRE then
    what = taking()
  elseif kind == KIND_PASS_ON then
    what = passing_on()
  else
    what = (narrow or is_many(found)) and many().give or single().give
  end
  local ok, row = pcall(what, step, lock, request, found, narrow)
  if kind == KIND_ACQUIRE then step.gone = nil end -- whatever was left before, it may have been taken
  if ok then return row, narrow, found end
  -- What the server refuses is a row as well.
  local text, maybe_done = type(row) == 'table' and row.err or tostring(row), 1
  if find(text, 'OOM', 1, true) then return {ANSWER_OUT_OF_MEMORY}, narrow, found end
  -- These the server says of the first write of a script only.
  for _, word in ipairs({'READONLY', 'NOREPLICAS', 'MISCONF'}) do
    if find(text, word, 1, true) then maybe_done = 0 end
  end
  return {ANSWER_REFUSED, text, maybe_done}, narrow, found
end
