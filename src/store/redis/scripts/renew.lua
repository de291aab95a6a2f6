-- SPDX-License-Identifier: Apache-2.0
-- Extends the lease of a hold. The request has: key, owner, id, who, lease, and `key_bound` if the daemon can use the fast
-- path next time. With `count` and `token`, it also stores what a quorum has agreed on (RenewOp::agreed).
-- Each function returns the cells of protocol/answer_words.h's renewal_cell, from kRow on.
local index = require('index')
local ledger = require('ledger')
local locks = require('lock')
local record = require('record')
local replies = require('replies')
local save = require('save')
local state = require('state')

local function renewed(call, hold, granted, key_bound, size)
  local max_hold_left = hold.max_hold_end < NEVER and hold.max_hold_end - call.now or -1
  return ANSWER_RENEWED, hold.deadline - call.now, max_hold_left, granted, key_bound, size
end

-- Reads only the hold's own record, however many holds the lock has. Returns nil unless the hold is live, the request may
-- change it, and the fields around it are in order. Else returns the hold and some facts about its lock.
local function read_hold(call, request)
  local text, total, token, delay, kept, indexed = unpack(redis.call('HMGET', request.key, FIELD_HOLD .. request.id,
    request.owner, FIELD_TOKEN, FIELD_DELAY, FIELD_KEPT, FIELD_INDEXED))
  local hold = text and record.parse(request.id, text)
  if not hold or (hold.owner or request.owner) ~= request.owner then return nil end
  if (record.epoch_lead(request.who, hold) or -1) < 0 then return nil end
  if (record.whole(total, MAX_NUMBER) or 0) < hold.count then return nil end
  local exclusive = not hold.number
  if exclusive then hold.delay = record.whole(delay or '0', MAX_NUMBER) end
  if not hold.delay or exclusive and (record.whole(token, MAX_TOKEN) or 0) < 1 then return nil end
  local ttl = redis.call('PTTL', request.key)
  if ttl < 0 and not call.migrating then return nil end -- another program may rely on a lock without an expiry
  if hold.ends_with_key and ttl >= 0 then hold.deadline = math.min(hold.deadline, call.now + ttl) end
  if hold.deadline <= call.now then return nil end
  local alone = exclusive and total == '1' and not delay and not kept and hold.min_hold_end == hold.granted
  return hold, call.now + ttl, alone, indexed
end

-- Returns nil if read_hold() does.
local function in_place(call, request)
  local key, hold, expiry, alone, indexed = request.key, read_hold(call, request)
  if not hold then return nil end
  hold.who = request.who
  record.extend(hold, call.now + request.lease)
  -- A lone hold can end with its key, so that the next renewals need not write the record. A revoked one keeps its exact
  -- deadline, because it is recognized by that being its max hold.
  if alone and request.key_bound and hold.deadline < hold.max_hold_end then
    hold.key_bound = math.max(hold.deadline, math.min(call.now + request.lease * LEASES_AHEAD, hold.max_hold_end))
  end
  local ends = record.ends(hold)
  if call.migrating then redis.call('HDEL', key, FIELD_INDEXED) end -- the index is out of reach, so it is marked as stale
  if BEFORE_REDIS_7 then redis.call('HDEL', key, '') end -- if it is full, it lets a script go on once that has written
  redis.call('HSET', key, FIELD_HOLD .. hold.id, record.format(hold))
  if indexed and not call.migrating then index.extend(call, key, hold, expiry < ends) end
  if hold.key_bound or expiry < ends then
    redis.call('PEXPIREAT', key, string.format(INT, ends))
    if not call.migrating then ledger.write(call, key, ends) end
  end
  if not hold.key_bound then return renewed(call, hold) end
  return renewed(call, hold, hold.granted, hold.key_bound - hold.granted, redis.call('HLEN', key))
end

local function with_lock(call, request)
  local lock = locks.read(call, request.key, request.owner, request.id)
  if not lock or lock.is_string then return ANSWER_NO_LOCK end
  local hold = locks.find(lock, request.owner, request.who, request.id)
  if hold then
    hold.who, hold.count = request.who, request.count or hold.count
    record.extend(hold, call.now + request.lease)
    if (request.token or 0) > 0 then lock.token, lock.new_token = string.format(INT, request.token), true end
  end
  if hold or lock.changed then save(call, lock) end
  if not hold then return unpack(replies.gone(lock, request.owner)) end
  if request.token and request.token > (tonumber(redis.call('HGET', KEYS[STATE], STATE_TOKEN)) or 0) then
    redis.call('HSET', KEYS[STATE], STATE_TOKEN, lock.token)
  end
  return renewed(call, hold)
end

-- What the server refuses fails this renewal alone.
local function run(call, request)
  local ok, code, a, b, granted, key_bound, size = true, nil, nil, nil, nil, nil, nil
  if not request.count then ok, code, a, b, granted, key_bound, size = pcall(in_place, call, request) end
  if ok and not code then ok, code, a, b = pcall(with_lock, call, request) end
  if call.wake then redis.pcall(WAKE, state.beside(call, CHANNEL_FREE, request.key), '') end
  call.wake = nil
  if ok then return code, a, b, granted, key_bound, size end
  local text = type(code) == 'table' and code.err or tostring(code)
  if text:find('WRONGTYPE', 1, true) then return ANSWER_NO_LOCK end
  return ANSWER_REFUSED, text, 1
end

return {in_place = in_place, run = run}
