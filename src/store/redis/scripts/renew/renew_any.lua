-- SPDX-License-Identifier: Apache-2.0
-- Returns a function that carries out any renewal, whatever the lock has. `batch` has now, prefix, space, few, short, watched and
-- answers, as renew.lua names them.
-- Needs: common_aliases.
local function general_renewal(batch)
  local now, prefix, space, answers = batch.now, batch.prefix, batch.space, batch.answers
-- #include common_prolonged
  local which -- of the locks is at hand, counted from 0
  local function answer(code, a, b)
    local n = #answers
    answers[n + 1], answers[n + 2], answers[n + 3], answers[n + 4] = which, code, a, b
    answers[n + 5], answers[n + 6], answers[n + 7] = 0, 0, 0
  end

  local function answer_renewed(deadline, max_hold_end)
    answer(ANSWER_RENEWED, deadline - now, max_hold_end > 0 and max_hold_end - now or -1)
  end

-- #include renew_rest

  local whole_parts
  local function whole_lock()
    if not whole_parts then
-- #include renew_whole
      whole_parts = {renew = renew, gone_of_crowd = gone_of_crowd}
    end
    return whole_parts
  end

  -- Several servers keep the hold together, and agree on its token and its count.
  local function write_agreed(key, owner, id, token, count)
    local got = call('HMGET', key, FIELD_HOLD .. id, owner, FIELD_TOKEN)
    local mark, before, after = match(got[1], '^(%D*)(%d+)(\31.*)$')
    if before ~= count then
      call('HSET', key, FIELD_HOLD .. id, mark .. count .. after, owner, format(INT, got[2] + count - before))
    end
    if token ~= '0' and got[3] ~= token then call('HSET', key, FIELD_TOKEN, token) end
    local last = call('HGET', KEYS[STATE], STATE_TOKEN)
    if (tonumber(last or 0) or 0) < tonumber(token) then call('HSET', KEYS[STATE], STATE_TOKEN, token) end
  end

  -- `known`: as renew_one_of_owner wants it, where that was read.
  local function renew_one(key, owner, id, who, lease, known)
    if string.byte(lease) == RENEW_ONE_OF_SEVERAL then
      lease = sub(lease, 2)
      if string.byte(lease) == RENEW_AGREED then
        local token, count, plain = match(lease, '^.(%d+),(%d+),(.*)$')
        renew_one(key, owner, id, who, plain)
        if answers[#answers - RENEWAL_CELLS + 2] == ANSWER_RENEWED then write_agreed(key, owner, id, token, count) end
        return
      end
      if batch.short and (renew_one_of_many(key, owner, id, who, lease)
        or whole_lock().gone_of_crowd(batch, key, owner, id, who)) then
        return
      end
    end
    if batch.short then
      known = known or call('HMGET', key, FIELD_HOLD .. id, owner, FIELD_TOKEN, FIELD_DELAY)
      if renew_one_of_owner(key, owner, id, who, lease, known) then return end
    end
    local all = call('HGETALL', key)
    whole_lock().renew(key, all, owner, id, who, lease)
    if batch.watched then pcall(batch.watched, key, all, KIND_OTHER) end
  end

  -- What the server refuses is refused of that lock alone.
  return function(place, key, ...)
    which = place
    local ok, refused = pcall(renew_one, key, ...)
    if ok then return end
    local text = type(refused) == 'table' and refused.err or tostring(refused)
    if find(text, 'WRONGTYPE', 1, true) then answer(ANSWER_NO_LOCK, 0, 0) else answer(ANSWER_REFUSED, text, 1) end
  end
end
