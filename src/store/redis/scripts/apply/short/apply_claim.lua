-- SPDX-License-Identifier: Apache-2.0
-- The first waiter in the queue claims the key that is reserved for its daemon. Statements, not a function (apply.lua says why).
-- Needs: alive, answer, brief, delay, flags, hold, key, last_token, note, now, now_text, op, ops, owner, prefix, space, spelt, text,
-- who, common_aliases. It sets `answer`, unless the queue needs more than the removal of that entry.
local life, line = ARGV[APPLY_LIFE], prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)
local front = try('ZRANGE', line, '0', '1')
local second = front[2] and match(front[2], DAEMON_OF_PLACE)
local others_first = second and second ~= life
if front[1] == life .. '\31' .. (match(flags, PLACE_OF_FLAGS) or '0')
  and (not others_first or (tonumber(try('HGET', alive, second)) or 0) + DAEMON_SILENCE > now)
  and try('ZREM', line, front[1]) == 1 and try('DEL', key) == 1 then
-- #include apply_token
  text, spelt = format(INT, token), token
  local waits, written, till = true, '1\31' .. now_text .. who, format(INT, now - brief)
-- #include apply_fresh
  if not answer then
    last_token = token
    answer = others_first and {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, token} or token
  end
end
