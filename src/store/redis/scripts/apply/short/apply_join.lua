-- SPDX-License-Identifier: Apache-2.0
-- A reader or a permit takes a free key, or joins a few others. Statements, not a function (apply.lua says why).
-- Needs: all, answer (nil), brief, flags, hold, key, last_token, note, now, now_text, op, ops, owner, prefix, space, spelt, text, who,
-- common_aliases. It sets `answer`, unless the key has anything else.
-- #include apply_few
local wanted = match(flags, MODE_OF_FLAGS)
local limit = wanted ~= MARK_SHARED and tonumber(sub(wanted, 2))
local fits = #all == 0 or mark == wanted and others > 0 and others < PLAIN_HOLDS and not has_owner and not own_tail
  and (limit and others < limit or not limit and shared_token)
if plain and fits and try('EXISTS', prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)) == 0 then
  local number = not limit and others > 0 and shared_token + 0
  if not number then
-- #include apply_token
    text, spelt, number, last_token = format(INT, token), token, token, token
    shared_token = text
  end
  local times, max_hold, session = match(who, TIMES_OF_RECORD_PATTERN)
  local written = 'm1\31' .. now_text .. times .. '\0310\031' .. (limit and text or '0') .. session .. '\31' .. owner
  local more = limit and {} or {FIELD_TOKEN, shared_token}
  if note ~= '' then more[#more + 1], more[#more + 2] = FIELD_NOTE .. sub(hold, #FIELD_HOLD + 1), note end
  local done = try('HSET', key, FIELD_MODE, wanted, owner, '1', hold, written, ops, op, unpack(more))
  if type(done) == 'number' then
    done = now - brief <= others_end and 1 or try('PEXPIREAT', key, format(INT, now - brief))
    if done == 1 then
      answer = {ANSWER_GRANTED, number, sub(hold, #FIELD_HOLD + 1), 1, 1, -brief, max_hold == '0' and -1 or max_hold + 0, 0,
        limit and MODE_PERMIT or MODE_SHARED, (not limit or others + 1 < limit) and 1 or 0, 0, 0}
    else -- no hold without an end
      if others == 0 then try('DEL', key) end
      answer = {ANSWER_REFUSED, type(done) == 'table' and done.err or 'the key is gone', 1}
    end
  end
end
