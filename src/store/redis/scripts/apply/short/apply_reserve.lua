-- SPDX-License-Identifier: Apache-2.0
-- The key was just released and is reserved for the first daemon in its wait queue, if that one is alive. Statements, not a
-- function (apply.lua says why).
-- Needs: alive, answer, key, now, prefix, queued, space, told, common_aliases. It clears `told` if it reserves the key, and otherwise
-- sets `queued` if there is a queue.
local name = space .. sub(key, #prefix + 1)
local front = try('ZRANGE', prefix .. BESIDE_LINE .. name, '0', '0')
local first = front[1] and match(front[1], DAEMON_OF_PLACE)
queued = first or front.err
if first and (tonumber(try('HGET', alive, first)) or 0) + DAEMON_SILENCE > now then
  local claim_by = format(INT, now + CLAIM_TIME)
  if try('HSET', key, FIELD_KEPT, claim_by, FIELD_RESERVED, first, FIELD_WAITS, '1') == 3 then
    if try('PEXPIREAT', key, claim_by) == 1 then
      answer, told, queued = {ANSWER_RELEASED, 0, 0, 0, CLAIM_TIME, first, 0}, nil, nil
      if first ~= ARGV[APPLY_LIFE] then
        local channel = prefix .. BESIDE_FREE .. name
-- #include apply_wake
      end
    else
      try('DEL', key)
    end
  end
end
