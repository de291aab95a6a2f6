-- SPDX-License-Identifier: Apache-2.0
-- A daemon's heartbeat, which keeps its entries in wait queues valid.
-- KEYS: STATE. ARGV: MARKER, BEAT_LIFE.
-- Replies ANSWER_DONE, the time and 0; or ANSWER_NEW_INCARNATION as apply.lua does.
local clock = require('fast').clock
local state = require('state')

local call = state.new(KEYS[STATE], NEVER, clock())
local incarnation, opening, swept = unpack(redis.call('HMGET', KEYS[STATE], STATE_INCARNATION, STATE_OPENING, STATE_SWEPT))
if (incarnation or '') .. '/' .. (opening or '') ~= ARGV[MARKER] then return state.check_marker(ARGV[MARKER], call.now) end
redis.pcall('HSET', call.alive, ARGV[BEAT_LIFE], call.now_text)
if redis.call('PTTL', call.alive) < QUEUE_EXPIRY - DAEMON_SILENCE then redis.call('PEXPIRE', call.alive, QUEUE_EXPIRY_TEXT) end
-- One heartbeat in each period drops the daemons that are gone. If all did, the cost would grow with the square of their number.
if math.abs(call.now - (tonumber(swept) or 0)) >= QUEUE_EXPIRY and redis.call('HLEN', call.alive) > 32 then
  redis.pcall('HSET', KEYS[STATE], STATE_SWEPT, call.now_text)
  local all = redis.call('HGETALL', call.alive)
  for i = 1, #all, 2 do
    if math.abs(tonumber(all[i + 1]) or 0) + QUEUE_EXPIRY <= call.now then redis.call('HDEL', call.alive, all[i]) end
  end
end
return {ANSWER_DONE, call.now, 0}
