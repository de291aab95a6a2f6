-- SPDX-License-Identifier: Apache-2.0
-- The fast paths of a waiter for an exclusive lock: it is refused, or it claims the key that is reserved for its daemon.
-- Each returns the row that acquire.lua would, or changes nothing and returns nil.
local fast = require('fast')
local queue = require('queue')
local record = require('record')
local state = require('state')
local watchers = require('watchers')

-- Turns the reservation into a hold. Its FIELD_WAITS stays, so the release is announced.
local function claim(call, request)
  local key = request.key
  if call.audience and watchers.of(call.audience, key) then return nil end -- the grant needs an event
  local token = fast.acquire(key, call.now, call.now_text, state.last_token(call), request.owner, FIELD_HOLD .. request.id,
    FIELD_OPS .. request.id, request.op, request.terms, request.lease, request.note)
  if not token then return nil end
  call.token, call.new_token = token, true
  redis.call('HDEL', key, FIELD_KEPT, FIELD_RESERVED)
  return queue.after_grant(call, key, request, request.place) and {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, token} or token
end

-- For a key that has only a reservation.
local function meet_reservation(call, request)
  local daemon, kept, waits = unpack(redis.call('HMGET', request.key, FIELD_RESERVED, FIELD_KEPT, FIELD_WAITS))
  local kept_until = daemon and waits and record.whole(kept, MAX_TOKEN)
  if not kept_until or kept_until <= call.now then return nil end
  if daemon == call.daemon then return claim(call, request) end
  return {ANSWER_BUSY, kept_until - call.now, {}, MODE_EXCLUSIVE, daemon}
end

-- If the lock has one hold with one count and nothing else, returns its owner, id, record and note, and FIELD_WAITS.
local function read_lone_hold(key)
  local fields = redis.call('HGETALL', key)
  local owner, id, text, note_field, note, waits
  for i = 1, #fields, 2 do
    local field, value = fields[i], fields[i + 1]
    if field == FIELD_WAITS then
      waits = value
    elseif field == FIELD_TOKEN then
      if not value:find('^[1-9]%d*$') or #value > 15 and value + 0 > MAX_TOKEN then return nil end
    else
      local mark, kind = field:byte(1, 2)
      if mark ~= FIELD_MARK then
        if owner or value ~= '1' then return nil end
        owner = field
      elseif kind == KIND_HOLD and not id then id, text = field:sub(3), value
      elseif kind == KIND_NOTE and not note then note_field, note = field, value
      elseif kind ~= KIND_OPS then return nil end
    end
  end
  if not id or note and note_field ~= FIELD_NOTE .. id then return nil end
  return owner, id, text, note, waits
end

-- For a key that another owner holds once, without a minimum hold.
local function meet_holder(call, request)
  local key, now = request.key, call.now
  local owner, id, text, note, waits = read_lone_hold(key)
  if not owner or owner == request.owner then return nil end
  local granted, lease, max_hold, session = text:match(LONE_HOLDER_PATTERN)
  if not granted or #lease > 15 or #max_hold > 15 then return nil end -- longer numbers may be out of range
  local age = now - granted
  local left, ttl = lease - age, lease:byte() == ENDS_WITH_KEY and redis.call('PTTL', key) or -1
  if ttl >= 0 and ttl < left then left = ttl end
  if age < 0 or left <= 0 then return nil end
  if not waits then queue.mark(key, FIELD_WAITS, '1') end
  local max_hold_left = max_hold == '0' and -1 or max_hold - age
  return {ANSWER_BUSY, left, {{owner, id, session, 1, note or '', age, left, 0, 0, max_hold_left, 0, 0}}, MODE_EXCLUSIVE, ''}
end

-- A reservation has three fields. A lone hold has four, and may have a note and FIELD_WAITS.
return function(call, request)
  local size = redis.pcall('HLEN', request.key)
  if size == 3 then return meet_reservation(call, request) end
  if size == 4 or size == 5 or size == 6 then return meet_holder(call, request) end
end
