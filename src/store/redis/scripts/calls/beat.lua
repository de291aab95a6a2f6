-- SPDX-License-Identifier: Apache-2.0
-- A daemon's heartbeat, which keeps its entries in wait queues valid.
-- KEYS: STATE. ARGV: MARKER, BEAT_LIFE.
-- Replies ANSWER_DONE, the time, and how many daemons are known; or ANSWER_NEW_INCARNATION as apply.lua does.
local clock = require('fast').clock
local state = require('state')

local call = state.new(KEYS[STATE], clock())
local refusal = state.check_marker(ARGV[MARKER], call.now)
if refusal then return refusal end
redis.pcall('HSET', call.alive, ARGV[BEAT_LIFE], call.now_text)
redis.call('PEXPIRE', call.alive, QUEUE_EXPIRY_TEXT)
local known = redis.call('HLEN', call.alive)
-- One heartbeat in each period drops the daemons that are gone. If all did, the cost would grow with the square of their number.
if known > 32 and math.abs(call.now - (tonumber(redis.call('HGET', KEYS[STATE], STATE_SWEPT)) or 0)) >= QUEUE_EXPIRY then
  redis.pcall('HSET', KEYS[STATE], STATE_SWEPT, call.now_text)
  local all = redis.call('HGETALL', call.alive)
  for i = 1, #all, 2 do
    if math.abs(tonumber(all[i + 1]) or 0) + QUEUE_EXPIRY <= call.now then redis.call('HDEL', call.alive, all[i]) end
  end
end
return {ANSWER_DONE, call.now, known}
