-- SPDX-License-Identifier: Apache-2.0
-- The general path of apply.lua, for whatever its short paths leave. Its functions share one record, called `step`:
--   now, now_text, grace, prefix, space, alive, few, watched   as in apply.lua
--   last_token, owed, gone, told                               the same, and changed here; apply.lua copies them in and out
--   reclaimed                                                  the token of the hold that is being reclaimed
-- complete_step adds the entry points `queue` and `carry`. Each group of functions is created when it is first needed.
-- Needs: common_aliases.
local function complete_step(state)
  local now, prefix, space, alive = state.now, state.prefix, state.space, state.alive
  local function tell(key, is_gone)
    state.told, state.gone = key, is_gone and key or nil
  end
-- #include common_beside
-- #include common_answers
  local queue_functions, carry_out
  state.queue = function()
    if not queue_functions then
-- #include common_line
-- #include apply_line
      queue_functions = {first = first_in_line, hand_on = hand_on, is_before = is_before, mind = mind_line, enter = enter_line,
        walk = walk_line, leave = leave_line}
    end
    return queue_functions
  end
  state.carry = function(...)
    if not carry_out then
-- #include apply_any
      carry_out = carry_any
    end
    return carry_out(state, ...)
  end
  return state
end
