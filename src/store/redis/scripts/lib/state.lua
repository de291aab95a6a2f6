-- SPDX-License-Identifier: Apache-2.0
-- The state that all locks share: the marker, the grace period, the last fencing token, and whether anybody watches.
--
-- The marker names the server's incarnation and its latest grace period. Each call carries the one that its daemon knows.
-- If the stored marker differs, data may have been lost, and the call does nothing else.

-- Runs a command for a list of arguments that may be too long for one.
local function each(command, key, arguments)
  if #arguments > 1000 then
    for i = 1, #arguments, 1000 do redis.call(command, key, unpack(arguments, i, math.min(i + 999, #arguments))) end
  elseif #arguments > 0 then
    redis.call(command, key, unpack(arguments))
  end
end

-- Returns the table that the other modules know as `call`, before the state is read. `sweeps` bounds the expired holds that
-- one call removes from large locks. A holder loses its lock at `now`, the server's time. Others are kept out until
-- `cautious`, the daemon's cautious time, has passed the lock's end too. It comes negated if the fleet is mixed (ledger.lua).
local function new(state_key, cautious, now, now_text)
  local prefix, space, alive = '', DEFAULT_SPACE, KEY_ALIVE_BARE
  local tag = CLUSTER and state_key:sub(-LENGTH_OF_TAG) or ''
  if state_key ~= KEY_STATE_BARE .. tag then
    prefix, space = state_key:sub(1, -1 - LENGTH_OF_STATE - #tag), ''
    alive = prefix .. KEY_ALIVE
  end
  -- While a slot migrates, keys beyond KEYS may be on the other server. This then fails, before anything is written.
  if CLUSTER then redis.call('EXISTS', state_key .. '?') end
  local mixed = cautious < 0
  if mixed then cautious = -cautious end
  return {now = now, now_text = now_text, prefix = prefix, infix = tag .. space, alive = alive .. tag, grace = 0, sweeps = 16,
    wake = false, token = nil, state_key = state_key, cautious = cautious < now and cautious or now, mixed = mixed}
end

-- The ms for which something that ends at `time` keeps others out. The cautious time catches up within the longest lease.
local function left(call, time)
  return time > call.now and time - call.now or math.max(0, math.min(time - call.cautious, MAX_LEASE))
end

-- Names a lock's wait queue, index or channel.
local function beside(call, what, key) return call.prefix .. what .. call.infix .. key:sub(#call.prefix + 1) end

-- Returns the last fencing token, which most calls need not read. To change it, set call.token and call.new_token.
local function last_token(call)
  local token = call.token or tonumber(redis.call('HGET', KEYS[STATE], STATE_TOKEN) or 0)
  if token and token >= 0 and token <= MAX_TOKEN then return token end
  error({err = 'HOLDFAST ' .. KEYS[STATE] .. ' has an invalid number'})
end

-- Returns nil if `marker` is the stored one, and else the call's reply. A missing marker, or that of another incarnation,
-- starts a full grace period. In a cluster, slots move with their markers, so failover/open_slot.lua decides.
local function check_marker(marker, now)
  local state = redis.call('HMGET', KEYS[STATE], STATE_INCARNATION, STATE_OPENING)
  if (state[1] or '') .. '/' .. (state[2] or '') == marker then return nil end
  if CLUSTER then return {ANSWER_NEW_INCARNATION, now, 0} end
  local incarnation = marker:match('^[^/]*')
  local max_lease, format, grace = unpack(redis.call('HMGET', KEYS[STATE], STATE_MAX_LEASE, STATE_FORMAT, STATE_GRACE))
  if state[1] == incarnation then return {ANSWER_NEW_INCARNATION, now, math.max(0, (tonumber(grace) or 0) - now)} end
  local span, time = math.max(tonumber(max_lease) or 0, MAX_LEASE), redis.call('TIME')
  redis.call('HSET', KEYS[STATE], STATE_INCARNATION, incarnation, STATE_GRACE, string.format(INT, now + span),
    STATE_MAX_LEASE, string.format(INT, span), STATE_FORMAT, format or FORMAT, STATE_OPENING, time[1] .. '.' .. time[2],
    STATE_EARLY, '', STATE_CALM, '')
  return {ANSWER_NEW_INCARNATION, now, span}
end

-- Returns `call` with grace (the end of the grace period; nil if it cannot be read) and audience. That is a table
-- for watchers.lua if anybody watches any key. Outside a cluster, its `ends` is STATE_WATCHED_UNTIL.
-- If the marker differs, returns nil and the call's reply.
local function open(marker, cautious, now, now_text)
  local call = new(KEYS[STATE], cautious, now, now_text)
  local reply = check_marker(marker, now)
  if reply then return nil, reply end
  local state = redis.call('HMGET', KEYS[STATE], STATE_GRACE, STATE_WATCHED_UNTIL)
  call.grace = tonumber(state[1] or 0)
  if CLUSTER then -- it has too many states to mark each, so watchers subscribe at every server
    call.audience = redis.call('PUBSUB', 'NUMSUB', call.prefix .. CHANNEL_WATCH)[2] > 0 and {}
  else
    call.audience = (tonumber(state[2]) or 0) > now and {ends = state[2]}
  end
  return call
end

return {each = each, new = new, left = left, beside = beside, last_token = last_token, check_marker = check_marker, open = open}
