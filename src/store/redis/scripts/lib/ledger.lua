-- SPDX-License-Identifier: Apache-2.0
-- The ledger has the end of each lock, in a field of the state. A key whose record is missing stays taken until then, because
-- Redis evicts keys, operators delete them, and a step of the clock expires them. The state has no expiry, so no volatile
-- policy evicts it. Whatever else removes it removes the marker too, which starts a grace period.
--
-- fast.lua and calls/renew_batch.lua write entries themselves.

-- Whether a daemon that knows no ledger uses the store, or did lately. Such a daemon gives the registry an expiry. A cluster's
-- registry is in another slot, so the calling daemon says it.
local function is_mixed(call)
  if CLUSTER then return call.mixed end
  return (tonumber(redis.call('HGET', call.state_key, STATE_MIXED_UNTIL)) or 0) > call.now
    or redis.call('PTTL', (call.state_key:gsub('state$', 'daemons'))) >= 0
end

-- Until when a key without a record is taken; nil if it is free. An older daemon's release looks like an eviction.
local function taken_until(call, key)
  local ends = tonumber(redis.call('HGET', call.state_key, LEDGER .. key))
  return ends and ends > call.cautious and not (ends > call.now and is_mixed(call)) and ends or nil
end

-- A full server refuses an entry unless the script has written before.
local function write(call, key, ends)
  if ends <= call.cautious then return redis.call('HDEL', call.state_key, LEDGER .. key) end
  return redis.call('HSET', call.state_key, LEDGER .. key, string.format(INT, ends))
end

-- Writes the entry of a record that may have outlived the state.
local function restore(call, key)
  redis.call('HDEL', call.state_key, '') -- a full server lets a script go on once it has written
  local ttl = redis.call('PTTL', key)
  if ttl > 0 then redis.call('HSETNX', call.state_key, LEDGER .. key, string.format(INT, call.now + ttl)) end
end

-- Looks at the next `count` or so entries, and removes those of expired locks. Grants call it now and then, and so look at more
-- entries than they add. No request depends on it, so it ignores errors.
local function reap(cautious, count)
  local stored = redis.pcall('HGET', KEYS[STATE], STATE_REAPED)
  local cursor = type(stored) == 'string' and stored:match('^%d+') or '0'
  local portion = redis.pcall('HSCAN', KEYS[STATE], cursor, 'MATCH', LEDGER .. '*', 'COUNT', count)
  if portion.err then return end
  -- A daemon that has started since a step of the clock knows nothing of it, but the others still need those entries.
  local entries, ended, ended_by = portion[2], {}, cautious - 2 * MAX_LEASE
  for i = 1, math.min(#entries, 2000), 2 do
    if (tonumber(entries[i + 1]) or 0) <= ended_by then ended[#ended + 1] = entries[i] end
  end
  if ended[1] then redis.pcall('HDEL', KEYS[STATE], unpack(ended)) end
  redis.pcall('HSET', KEYS[STATE], STATE_REAPED, portion[1] .. ' ' .. string.format(INT, cautious))
end

-- The same for a heartbeat, so that an idle store shrinks too. `reaped` is STATE_REAPED. Of many daemons, only a few do it.
local function reap_if_due(cautious, reaped)
  local cursor, reaped_at = string.match(reaped or '', '^(%d+) (%d+)$')
  if math.abs(cautious - (reaped_at or 0)) >= (cursor == '0' and 8000 or 100) then reap(cautious, '64') end
end

return {taken_until = taken_until, write = write, restore = restore, reap = reap, reap_if_due = reap_if_due}
