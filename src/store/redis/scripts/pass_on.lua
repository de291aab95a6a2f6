-- SPDX-License-Identifier: Apache-2.0
-- Removes entries from a wait queue, or passes over a daemon that did not claim its key. A free key then goes to the next
-- daemon. PassOnOp in src/base/store_types.h has the cases.
local locks = require('lock')
local modes = require('modes')
local queue = require('queue')
local save = require('save')
local state = require('state')

local function has_entry(call, key, daemon)
  local found = false
  queue.scan(state.beside(call, PREFIX_QUEUE, key), 500, function(of)
    found = of == daemon
    return found and 'stop'
  end)
  return found
end

return function(call, request)
  local key, action, daemon = request.key, request.action, request.daemon
  local lock = locks.read(call, key, '', '')
  local free = lock and not lock.foreign and locks.ends(lock) <= call.cautious
  local has_room = lock and not free and lock.mode ~= MODE_EXCLUSIVE and modes.has_room(lock)
  local may_join = has_room and (lock.writer_until or 0) <= call.now
  if action == PASS_ON_LEAVE then
    redis.call('ZREM', state.beside(call, PREFIX_QUEUE, key), daemon .. '\31' .. request.place)
  elseif action == PASS_ON_LEAVE_ALL then -- entries further back go when the key is next reserved for the daemon
    queue.scan(state.beside(call, PREFIX_QUEUE, key), 500, function(of) return of == daemon and 'drop' end)
  elseif action == PASS_ON_UNCLAIMED and (free or may_join) and queue.first(call, key) == daemon then
    local heard = tonumber(redis.call('HGET', call.alive, daemon)) or 0
    redis.pcall('HSET', call.alive, daemon, string.format(INT, -math.abs(heard)))
  end
  if lock and lock.reserved == daemon and (action == PASS_ON_LEAVE_ALL or not has_entry(call, key, daemon)) then
    lock.kept_until, free = 0, true
  end
  if free then
    if lock.stored then save(call, lock) end
    call.wake = true
  elseif lock and lock.writer_until and action ~= PASS_ON_UNCLAIMED then
    redis.call('HDEL', key, FIELD_WRITER)
    call.wake = true
  elseif may_join then
    call.wake = true
  end
  return free and ANSWER_RELEASED or {ANSWER_RELEASED, 0, 0, 0, 0, '', 0}
end
