-- SPDX-License-Identifier: Apache-2.0
-- The fast paths: an uncontended exclusive acquire, its release, and its renewal. Each either completes, or changes nothing
-- and returns nil. The general code then carries out the request.
--
-- Scripts name these functions one by one, because a copy is cheaper to call (linker/linker.h).
local ledger = require('ledger')

-- Returns the server's time in ms, as a number and as text.
local function clock()
  local time = redis.call('TIME')
  local micros = time[2]
  if #micros < 6 then micros = '00000' .. micros end
  local text = time[1] .. micros:sub(-6, -4)
  return text + 0, text
end

-- Whether the marker is the expected one and no grace period runs. If so, it also returns the audience (state.lua).
-- A single server has one field for all that. In a cluster, `expected` is the whole marker. `now` is optional.
local function calm(expected, now)
  if not CLUSTER then
    local stored = redis.pcall('HGET', KEYS[STATE], STATE_CALM)
    if stored == expected then return true end
    local marker, ends = tostring(stored):match('^([^@]*)@(%d+)$')
    if marker ~= expected or ends + 0 <= (now or redis.call('TIME')[1] * 1000) then return false end
    return true, {ends = ends}
  end
  redis.call('EXISTS', KEYS[STATE] .. '?') -- as in state.lua
  local state = redis.pcall('HMGET', KEYS[STATE], STATE_INCARNATION, STATE_OPENING, STATE_GRACE)
  if (state[1] or '') .. '/' .. (state[2] or '') ~= expected then return false end
  if state[3] ~= '0' then return false end -- the first grant after a grace period writes that
  return true, redis.call('PUBSUB', 'NUMSUB', (KEYS[STATE]:match(PREFIX_PATTERN) or '') .. CHANNEL_WATCH)[2] > 0 and {}
end

-- Whether another daemon is first in the key's wait queue. Nil if the first one is dead or is being passed over.
local function others_first(key, now, trailer)
  local at, _, daemon, queue_prefix, key_from = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 4, trailer)
  local entry = redis.pcall('ZRANGE', queue_prefix .. key:sub(key_from), '0', '0')[1]
  local first = entry and entry:match('^[^\31]*')
  if not first or first == daemon then return false end
  local _, alive = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 1, at)
  return (tonumber(redis.pcall('HGET', alive, first)) or 0) + DAEMON_SILENCE > now or nil
end

-- Takes a key that does not exist, or has only a reservation, unless the ledger has an entry for it. Returns the token as a
-- number and as text. The caller stores it as the last one.
local function acquire(key, now, now_text, last_token, owner, hold_field, ops_field, op, terms, lease, note, waits)
  local token = (now - TOKEN_EPOCH) * TOKENS_PER_MILLI
  if token <= last_token then token = last_token + 1 end
  if token > MAX_TOKEN then return nil end
  local text, record = string.format(INT, token), '1\31' .. now_text .. terms
  local try, ends = redis.pcall, string.format(INT, now + lease)
  if try('HSETNX', KEYS[STATE], LEDGER .. key, ends) ~= 1 then return nil end
  local added
  if waits then
    added = try('HSET', key, owner, '1', FIELD_TOKEN, text, hold_field, record, ops_field, op, FIELD_WAITS, '1') == 5
  else
    added = try('HSET', key, owner, '1', FIELD_TOKEN, text, hold_field, record, ops_field, op) == 4
  end
  local noted = added and (not note or try('HSET', key, FIELD_NOTE .. hold_field:sub(3), note) == 1)
  if noted and try('PEXPIREAT', key, ends) == 1 then
    if token % GRANTS_PER_REAP == 0 then
      local _, trailer = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 1, 0)
      local _, cautious = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 1, trailer)
      ledger.reap(math.min(math.abs(cautious), now), ENTRIES_PER_REAP)
    end
    return token, text
  end
  if added then try('DEL', key) end -- the server refused a command, and the lock would never expire
  try('HDEL', KEYS[STATE], LEDGER .. key)
end

-- Deletes a lock that has only this hold, with one count and no minimum hold. Waiters need a notification, so a lock that
-- has some is released only for a `handoff`, whose caller sees to that. Returns true, and whether it had waiters.
local function release(key, owner, hold_field, ops_field, op, who, handoff)
  local try = redis.pcall
  local size = try('HLEN', key)
  if size ~= 4 and size ~= 5 and size ~= 6 then return nil end
  local values = handoff and size > 4 and try('HMGET', key, owner, FIELD_TOKEN, hold_field, ops_field, FIELD_WAITS)
  local waits = values and values[5] and true
  local others = size - (waits and 5 or 4) -- only the hold's note may be among them
  if others > 1 or others == 1 and try('HEXISTS', key, FIELD_NOTE .. hold_field:sub(3)) ~= 1 then return nil end
  values = values or try('HMGET', key, owner, FIELD_TOKEN, hold_field, ops_field)
  local token, record, ops = values[2], values[3], values[4]
  if values[1] ~= '1' or not (token and record and ops) or op ~= '' and ops:find(op, 1, true) then return nil end
  local lease_at, max_hold_at, who_at, stored_who = record:match(LONE_RECORD_PATTERN)
  if stored_who ~= who then return nil end
  -- Numbers that are out of range make it something else than a lock. Up to 15 digits they are in range.
  if lease_at > 19 or max_hold_at - lease_at > 16 or who_at - max_hold_at > 18 then return nil end
  if not token:find('^[1-9]%d*$') or #token > 15 and token + 0 > MAX_TOKEN then return nil end
  if try('DEL', key) ~= 1 then return nil end
  try('HDEL', KEYS[STATE], LEDGER .. key)
  return true, waits
end

-- Moves the expiry of a lock whose record and number of fields are as the daemon knows them. That record says whose hold
-- it is, and that it ends with its key. The caller updates the ledger.
local function renew(key, hold_field, record, size, deadline)
  return redis.pcall('HGET', key, hold_field) == record and redis.pcall('HLEN', key) == size
    and redis.pcall('PEXPIREAT', key, deadline, 'GT') == 1 or nil
end

return {clock = clock, calm = calm, others_first = others_first, acquire = acquire, release = release, renew = renew}
