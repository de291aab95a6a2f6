-- SPDX-License-Identifier: Apache-2.0
-- Who an acquire is to the lock: a new owner, who needs a token, or a session that holds it already.
-- Needs: now, common_aliases, common_renewal.
local function next_token(step)
  if step.reclaimed then return step.reclaimed end
  local last_token = step.last_token
  if last_token >= MAX_TOKEN then error({err = 'no fencing token is left'}) end
-- #include apply_token
  step.last_token = token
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
