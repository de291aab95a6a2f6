-- SPDX-License-Identifier: Apache-2.0
-- An acquire by the one owner of a key.
-- Needs: apply_hold, apply_owner, common_aliases, common_settle.

-- The owner takes the key once more, under the hold of this session or a new one.
local function take_again(step, key, ask, v, mine)
  local note = mine and '' or ask.note
  if not mine then
    if #v.holds >= HOLDS_OF_OWNER then return {ANSWER_TOO_MANY_HOLDS} end
    mine = new_hold(ask)
    for _, h in ipairs(v.holds) do
      if h.id == mine.id then return {ANSWER_HOLD_ID_IN_USE} end
    end
    v.holds[#v.holds + 1] = mine
  end
  take_count(mine, ask)
  v.total = v.total + 1
  local delay = tonumber(match(ask.flags, DELAY_OF_FLAGS) or 0)
  if delay > v.delay then
    v.delay = delay
    call('HSET', key, FIELD_DELAY, format(INT, delay))
  end
  mine.delay = v.delay
  if not v.token then -- a foreign program took it first
    v.token = format(INT, next_token(step))
    call('HSET', key, FIELD_TOKEN, v.token)
  end
  local fields = fields_of(mine)
  if note ~= '' then fields[5], fields[6] = FIELD_NOTE .. mine.id, note end
  settle(key, v, fields)
  return mine
end
