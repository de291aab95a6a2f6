-- SPDX-License-Identifier: Apache-2.0
-- The acquire with these flags goes to the end of its key's line, or behind those who came before it, unless it stands there.
-- Without room for it the waiter's own clock has to do. Statements, not a function (apply.lua says why).
-- Needs: call, flags, format, line (its name), match, now, try.
local last = call('ZRANGE', line, -1, -1, 'WITHSCORES')
local since = now - (tonumber(match(flags, WAITED_OF_FLAGS)) or 0)
if since == now then since = math.max(since, (tonumber(last[2]) or 0) + 1) end
try('ZADD', line, 'NX', format(INT, since), ARGV[APPLY_LIFE] .. '\31' .. (match(flags, PLACE_OF_FLAGS) or '0'))
call('PEXPIRE', line, LINE_EXPIRY)
