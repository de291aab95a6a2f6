-- SPDX-License-Identifier: Apache-2.0
-- One hold, and its record in the lock's hash (protocol/key_layout.h). Times are ms by the server's clock.
--
-- A hold has: id, owner, who (epoch and session), count, granted, deadline, max_hold_end (math.huge if there is none),
-- min_hold_end and delay (the release delay). A reader or permit also has `number`: a permit's token, or 0.
-- `ops` and `note` are there once they are needed (lock.lua). Set `changed` after a change.

-- Returns the number in `text`, or nil unless that is a whole number up to `most`.
local function whole(text, most)
  if text == '1' then return 1 end
  local number = text and text:find('^%d+$') and text + 0
  return number and number <= most and number or nil
end

-- Returns nil if `text` is not a record. An exclusive hold's owner and delay are in other fields of the hash.
local function parse(id, text)
  local mark, count, granted, lease, max_hold, min_hold, who = text:match(RECORD_PATTERN)
  if not mark then return nil end
  local delay, number, owner = 0, nil, nil
  if mark ~= '' then
    delay, number, who, owner = who:match(SHARED_RECORD_PATTERN)
    if not delay then return nil end
    delay, number = delay == '0' and 0 or delay + 0, number == '0' and 0 or number + 0
  end
  -- Lua converts text slowly, and most of these numbers are 0 or 1.
  count, granted = count == '1' and 1 or count + 0, granted + 0
  local deadline, min_hold_end = granted + lease, min_hold == '0' and granted or granted + min_hold
  local max_hold_end = max_hold ~= '0' and granted + max_hold
  if count < 1 or count > MAX_COUNT or deadline + delay > MAX_TOKEN or min_hold_end > MAX_TOKEN then return nil end
  if (max_hold_end or 0) > MAX_TOKEN or (number or 0) > MAX_TOKEN then return nil end
  return {id = id, owner = owner, who = who, count = count, granted = granted, deadline = deadline, delay = delay,
    max_hold_end = max_hold_end or math.huge, min_hold_end = min_hold_end, number = number,
    ends_with_key = mark == '' and lease:byte() == ENDS_WITH_KEY}
end

-- If hold.key_bound is set, the record says that the hold ends with its key, and at that time at the latest.
local function format(hold)
  local granted, key_bound = hold.granted, hold.key_bound
  local max_hold = hold.max_hold_end < math.huge and hold.max_hold_end - granted or 0
  local lease, min_hold = (key_bound or hold.deadline) - granted, hold.min_hold_end - granted
  if hold.number then
    return string.format(SHARED_RECORD_FORMAT, hold.count, granted, lease, max_hold, min_hold, hold.delay, hold.number,
      hold.who, hold.owner)
  end
  return string.format(key_bound and KEY_BOUND_RECORD_FORMAT or RECORD_FORMAT, hold.count, granted, lease, max_hold,
    min_hold, hold.who)
end

-- Until when the hold keeps others out, unless it is released.
local function ends(hold)
  local delayed = hold.deadline + hold.delay
  return delayed > hold.min_hold_end and delayed or hold.min_hold_end
end

-- A lease never moves the deadline back, and never past the max hold.
local function extend(hold, deadline)
  if deadline > hold.max_hold_end then deadline = hold.max_hold_end end
  if deadline > hold.deadline then hold.deadline = deadline end
  hold.changed = true
end

-- How far the epoch in `who` is ahead of the hold's (negative: behind). Nil if the sessions differ.
local function epoch_lead(who, hold)
  if hold.who == who then return 0 end
  local epoch, session = who:match('^(%d+)(\31.*)$')
  local stored_epoch, stored_session = hold.who:match('^(%d+)(\31.*)$')
  return session == stored_session and epoch - stored_epoch or nil
end

return {whole = whole, parse = parse, format = format, ends = ends, extend = extend, epoch_lead = epoch_lead}
