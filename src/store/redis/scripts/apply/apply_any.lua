-- SPDX-License-Identifier: Apache-2.0
-- Any request, whatever the lock has.
-- Needs: alive, call, few, find, format, gone, grace, last_token, lines, match, now, now_text, owed, sub, tell, try,
-- watched, common_answers, common_beside.
-- #include common_hold
-- #include common_renewal
-- #include common_prolonged
-- #include common_view
-- #include common_settle
-- #include common_holders
local reclaimed -- the token of a hold that is being put back
local function next_token()
  if reclaimed then return reclaimed end
  if last_token >= MAX_TOKEN then error({err = 'no fencing token is left'}) end
-- #include apply_token
  last_token = token
  return token
end
-- The owner's hold in the session of the acquire `ask`, raised to its epoch; or nil, and whether a greater epoch has it.
local function take_over(lock, v, ask)
  local h, _, superseded = find_hold(v, ask.owner, ask.who)
  if h and h.who ~= ask.who then
    h.who = ask.who
    call('HSET', lock, FIELD_HOLD .. h.id, record(h))
  end
  return h, superseded
end
-- #include common_is_many
local op_parts
local function known_ops()
  if not op_parts then
-- #include apply_ops
    op_parts = {count = count_ops, replace = replace_op, forget_oldest = forget_oldest, is_of = is_of}
  end
  return op_parts
end
local many_parts
local function many()
  if not many_parts then
-- #include common_record
-- #include common_many
-- #include common_crowd
-- #include common_many_settle
-- #include apply_hold
-- #include apply_many
    many_parts = {take = take_many, give = give_many, first = first_many, ask_mode = ask_mode, whole = view_many,
      holds_nothing = holds_nothing, view = view_crowd, look = look_crowd}
  end
  return many_parts
end
local single_parts
local function single()
  if not single_parts then
-- #include apply_hold
-- #include apply_again
-- #include apply_give
    single_parts = {take_again = take_again, give = give}
  end
  return single_parts
end
-- Of a lock that many have, what its index says; nil: it has none.
local function view_of(key, ask)
  local owner, id = ask.owner, ask.id
  if ask.kind == KIND_PASS_ON then owner, id = '', '' end
  local ok, v = pcall(many().view, key, owner, id, watched)
  if not ok or not v then return nil end
  v.look_again = many().look
  return v
end
local take
local function taking()
  if not take then
-- #include apply_take
    take = take_or_wait
  end
  return take
end
-- What is asked for, by names.
local function read(values)
  local kind, owner, hold, ops, who, op, flags, note, brief = unpack(values, 1, 9)
  if kind == KIND_PASS_ON then return {kind = kind, number = owner, how = hold, daemon = ops} end
  local ask = {kind = kind, owner = owner, id = sub(hold, #FIELD_HOLD + 1), who = who, op = op, flags = flags, note = note}
  if kind == KIND_ACQUIRE then
    ask.op = sub(op, 1, -2)
    ask.lease, ask.max_hold, ask.min_hold, ask.who = match(who, REST_OF_RECORD_PATTERN)
    if string.byte(ask.lease) == ENDS_WITH_KEY and #ask.lease > 1 then ask.lease = format(INT, brief) end
  end
  return ask
end
-- Does what is asked for. `found` is what the lock has; `wide`: that is too much to read it all, and was not read.
-- Answers the row, then the view of a lock that many have, where that was enough, and else what the lock had.
local function carry_any(lock, values, found, wide)
  local request = read(values)
  local kind, narrow, what = request.kind, wide and view_of(lock, request) or nil, nil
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
-- #include apply_pass_on
    what = pass_on
  else
    what = (narrow or is_many(found)) and many().give or single().give
  end
  local ok, row = pcall(what, lock, request, found, narrow)
  if kind == KIND_ACQUIRE then gone = nil end -- whatever was left before, it may have been taken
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
