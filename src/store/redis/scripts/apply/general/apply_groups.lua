-- SPDX-License-Identifier: Apache-2.0
-- The groups of functions that a request may need, each created on first use.
-- Needs: now, tell, common_aliases, common_answers, common_beside, common_hold, common_holders, common_prolonged, common_renewal,
-- common_settle, common_view, apply_owner.
local op_functions, many_functions, single_functions

local function known_ops()
  if not op_functions then
-- #include apply_ops
    op_functions = {count = count_ops, replace = replace_op, forget_oldest = forget_oldest, is_of = is_of, share = share_op}
  end
  return op_functions
end

local function many()
  if not many_functions then
-- #include common_record
-- #include common_many
-- #include common_crowd
-- #include common_many_settle
-- #include apply_hold
-- #include apply_many
    many_functions = {take = take_many, give = give_many, first = first_many, ask_mode = ask_mode, whole = view_many,
      holds_nothing = holds_nothing, view = view_crowd, look = look_crowd}
  end
  return many_functions
end

local function single()
  if not single_functions then
-- #include apply_hold
-- #include apply_again
-- #include apply_give
    single_functions = {take_again = take_again, give = give}
  end
  return single_functions
end

-- Of a lock that many have, what its index says; nil: it has none.
local function view_of(step, key, ask)
  local owner, id = ask.owner, ask.id
  if ask.kind == KIND_PASS_ON then owner, id = '', '' end
  local ok, v = pcall(many().view, key, owner, id, step.watched)
  if not ok or not v then return nil end
  v.look_again = many().look
  return v
end
