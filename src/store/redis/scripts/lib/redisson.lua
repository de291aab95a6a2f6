-- SPDX-License-Identifier: Apache-2.0
-- Precedes every script when the prefix is empty, so that lock keys are shared with Redisson. It wraps `redis`; the scripts
-- see none of the following.
--
-- Redisson's read-write lock takes a hash without a `mode` field for free, and its unlock then loops over our fencing token
-- as if it were a hold count. So our locks have mode=write. Its waiters sleep until a message arrives on the key's channel.

local server = redis

local function is_mode(value) return value == 'write' or value == 'read' end

local function without_mode(fields)
  local others, ours = {}, false
  for i = 1, #fields, 2 do
    if fields[i] ~= 'mode' or not is_mode(fields[i + 1]) then
      others[#others + 1], others[#others + 2] = fields[i], fields[i + 1]
      ours = ours or string.byte(fields[i]) == FIELD_MARK
    end
  end
  if #others == #fields or #others == 0 then return fields end
  return ours and others or {others[1], others[2]} -- Redisson's readers count as one foreign holder
end

local function wake_waiters(key)
  local name = string.find(key, '{', 1, true) and key or '{' .. key .. '}'
  server.pcall(WAKE, 'redisson_lock__channel:' .. name, '0')
  server.pcall(WAKE, 'redisson_rwlock:' .. name, '1') -- 1 wakes all of a client's waiters
end

local function wrap(run)
  return function(...)
    local command, key = ...
    local result = run(...)
    if type(key) ~= 'string' or string.byte(key) == FIELD_MARK then return result end
    if command == 'HGETALL' then return without_mode(result) end
    if type(result) ~= 'number' or result == 0 then return result end
    if command == 'HLEN' and result > 1 and is_mode(run('HGET', key, 'mode')) then return result - 1 end
    -- Only a new hash is marked: an earlier release cannot free a lock that has the field.
    if command == 'HSET' and run('HLEN', key) == result then run('HSET', key, 'mode', 'write') end
    if command == 'DEL' or command == 'UNLINK' then wake_waiters(key) end
    return result
  end
end

return {call = wrap(server.call), pcall = wrap(server.pcall)}
