-- SPDX-License-Identifier: Apache-2.0
-- A release and the next one's acquire, which have a call for themselves, in calm times: what happens all the time to a key that
-- many want. Statements, not a function (apply.lua says why).
-- Needs: at, calm, fields, hold, key, next_op, op, ops, owner, packed, state_key, try, who. What else there is to do is left to the
-- rest of the script; it knows `fields` then.
fields = try('HLEN', key)
if fields == 5 then
  local answer
  local find, match, sub = string.find, string.match, string.sub
  local _, kind, _, _, _, life, next_owner, next_hold, next_ops, next_who, next_id, lease, till, token = next_op(packed,
    OP_VALUES + 2, at)
  local got = token and try('HMGET', state_key, STATE_CALM, STATE_TOKEN) or {}
  local last = got[2]
  if got[1] == calm and last and #last == #token and last < token then
    local was = try('HMGET', key, owner, FIELD_TOKEN, hold, ops, FIELD_WAITS)
    local record, known = was[3], was[4]
    if was[1] == '1' and was[2] and record and known and was[5] and find(was[2], '^[1-9]%d*$')
      and (#was[2] <= 15 or tonumber(was[2]) <= MAX_TOKEN) then
-- #include common_names
      -- Another daemon's waiter may be first in line.
      local front = try('ZRANGE', prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1), 0, 0)[1]
      if (not front or sub(front, 1, #life + 1) == life .. '\31') and try('HSET', state_key, STATE_TOKEN, token) == 0 then
-- #include apply_whole
        if answer == ANSWER_RELEASED then
          if try('HSET', key, next_owner, '1', FIELD_TOKEN, token, next_hold, next_who, next_ops, next_id, FIELD_WAITS, '1') == 5
            and try('PEXPIREAT', key, till) == 1 then
            local left = try('PTTL', key)
            if type(left) == 'number' and left <= lease and (lease - left) * PARTS_OF_LEASE <= lease then return ANSWER_PASSED_ON end
          end
          -- The clock is not what the daemon takes it for: all is as it was, for the rest of the script to release it.
          try('DEL', key)
          try('HSET', key, owner, '1', FIELD_TOKEN, was[2], hold, record, ops, known, FIELD_WAITS, was[5])
          try('PEXPIRE', key, DAEMON_SILENCE)
        end
        try('HSET', state_key, STATE_TOKEN, last) -- nobody has got the other one
      end
    end
  end
end
