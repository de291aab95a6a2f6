-- SPDX-License-Identifier: Apache-2.0
-- Nobody has the key: an owner gets it for himself. Statements, not a function (apply.lua says why).
-- Needs: key, try, find, sub, owner, hold, ops (the names of their fields), written (the hold's record), op (and its byte 31), note,
-- text (the token), till (when the lease ends, in digits), waits (somebody is to hear of the release), delay (the release delay, or nil),
-- answer (nil). It sets `answer` where the server refuses; nothing is left of the lock then.
local done
if waits or delay or note ~= '' then
  local more = waits and {FIELD_WAITS, '1'} or {}
  if note ~= '' then more[#more + 1], more[#more + 2] = FIELD_NOTE .. sub(hold, #FIELD_HOLD + 1), note end
  if delay then more[#more + 1], more[#more + 2] = FIELD_DELAY, delay end
  done = try('HSET', key, owner, '1', FIELD_TOKEN, text, hold, written, ops, op, unpack(more))
else
  done = try('HSET', key, owner, '1', FIELD_TOKEN, text, hold, written, ops, op)
end
if done ~= 4 and type(done) == 'table' then
  answer = find(done.err, 'OOM', 1, true) and {ANSWER_OUT_OF_MEMORY} or {ANSWER_REFUSED, done.err, 0}
else
  local expiry = try('PEXPIREAT', key, till)
  if expiry ~= 1 and type(expiry) == 'table' then -- no lock without an end
    local undone = try('DEL', key)
    answer = {ANSWER_REFUSED, expiry.err, type(undone) == 'table' and 1 or 0}
  end
end
