-- SPDX-License-Identifier: Apache-2.0
-- The daemon lives: the places of its waiters count.
-- KEYS: STATE
-- ARGV: MARKER, BEAT_LIFE
-- Answers ANSWER_DONE, now, how many daemons are known; or ANSWER_NEW_INCARNATION, now, grace ms.
local state_key, call = KEYS[STATE], redis.call
-- #include common_unmoved
local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local st = call('HMGET', state_key, STATE_INCARNATION, STATE_OPENING, STATE_SWEPT)
if (st[1] or '') .. '/' .. (st[2] or '') ~= ARGV[MARKER] then
-- #include common_newinc
end
-- #include common_names
redis.pcall('HSET', alive, ARGV[BEAT_LIFE], string.format(INT, now))
call('PEXPIRE', alive, LINE_EXPIRY)
local known = call('HLEN', alive)
-- One heartbeat in each period drops the daemons that are gone. If all did, the cost would grow with the square of their number.
if known > 32 and math.abs(now - (tonumber(st[3]) or 0)) >= LINE_EXPIRY then
  redis.pcall('HSET', state_key, STATE_SWEPT, string.format(INT, now))
  local all = call('HGETALL', alive)
  for i = 1, #all, 2 do
    if math.abs(tonumber(all[i + 1]) or 0) + LINE_EXPIRY <= now then call('HDEL', alive, all[i]) end
  end
end
return {ANSWER_DONE, now, known}
