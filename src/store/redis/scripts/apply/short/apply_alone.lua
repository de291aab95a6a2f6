-- SPDX-License-Identifier: Apache-2.0
-- The ordinary request that has a call for itself, in calm times (STATE_CALM). What it can do without costs more than the
-- lock: the time, functions, a table as the answer. Statements, not a function (apply.lua says why).
-- Needs: at, brief, calm, ends, fields, fresh, hold, key, keys, next_op, op, ops, owner, packed, short, state_key, try, who. What else there
-- is to do is left to the rest of the script; it knows `fields` then.
local minds_calm = true
if short and #keys == FIRST_LOCK then
  fields = try('HLEN', key)
  if fields == 0 and fresh then
    local got = try('HMGET', state_key, STATE_CALM, STATE_TOKEN)
    local last = got[2]
    if got[1] == calm and last and #last == #fresh and last < fresh and try('HSET', state_key, STATE_TOKEN, fresh) == 0 then
      if try('HSET', key, owner, '1', FIELD_TOKEN, fresh, hold, who, ops, op) == 4 and try('PEXPIREAT', key, ends) == 1 then
        -- The daemon has said until when, by what it takes for the server's time.
        local left = try('PTTL', key)
        if type(left) == 'number' and left <= brief and (brief - left) * PARTS_OF_LEASE <= brief then return true end
      end
      try('DEL', key)
    end
  elseif fields == 4 and not fresh and try('HGET', state_key, STATE_CALM) == calm then
    local _, kind = next_op(packed, 1, at)
    local answer
    local find, match, sub = string.find, string.match, string.sub
-- #include apply_bare
    if answer == ANSWER_RELEASED then return answer end
    if kind == KIND_RELEASE_ONE and got[1] and token and record and known then
      -- The key expires with its only hold, so that is not over.
      local all, format, now = {owner, got[1], FIELD_TOKEN, token, hold, record, ops, known}, string.format, 0
      answer = nil
-- #include apply_unnest
      if answer then return {ANSWER_DONE, now, answer} end
    end
  end
elseif short and #keys == FIRST_LOCK + 1 and brief == 1 and not fresh then
-- #include apply_next
end
