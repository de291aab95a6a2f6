-- SPDX-License-Identifier: Apache-2.0
-- The acquire with these flags goes to the end of its key's line, or behind those who came before it, unless it stands there.
-- Without room for it the waiter's own clock has to do. Statements, not a function (apply.lua says why).
-- Needs: flags, line (its name), now, common_aliases. `entered` is false if the server refuses, and then `reply` is its error.
local reply = try('ZRANGE', line, '-1', '-1', 'WITHSCORES')
local entered = not reply.err
if entered then
  local since = now - (tonumber(match(flags, WAITED_OF_FLAGS)) or 0)
  if since == now then since = math.max(since, (tonumber(reply[2]) or 0) + 1) end
  try('ZADD', line, 'NX', format(INT, since), ARGV[APPLY_LIFE] .. '\31' .. (match(flags, PLACE_OF_FLAGS) or '0'))
  reply = try('PEXPIRE', line, LINE_EXPIRY)
  entered = type(reply) == 'number'
end
