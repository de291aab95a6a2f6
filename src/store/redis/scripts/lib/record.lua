-- SPDX-License-Identifier: Apache-2.0
-- One hold, and its record in the lock's hash (protocol/key_layout.h). Times are ms by the server's clock.
--
-- A hold has: id, owner, who (epoch and session), count, granted (also as granted_text), deadline, max_hold_end (NEVER if there
-- is none), min_hold_end and delay (the release delay). A reader or permit also has `number`: a permit's token, or 0.
-- `ops` and `note` are there once they are needed (lock.lua). Set `changed` after a change.
--
-- Lua converts between numbers and text slowly. Most of these numbers are 0 or 1, so those are not converted.

-- Returns the number in `text`, or nil unless that is a whole number up to `most`.
local function whole(text, most)
  if text == '1' then return 1 end
  local number = text and text:find('^%d+$') and text + 0
  return number and number <= most and number or nil
end

-- Returns nil if `text` is not a record. An exclusive hold's owner and delay are in other fields of the hash.
local function parse(id, text)
  local count, granted_text, lease, max_hold, min_hold, delay, number, who, owner = text:match(SHARED_RECORD_PATTERN)
  if count then
    delay, number = delay == '0' and 0 or delay + 0, number == '0' and 0 or number + 0
    if number > MAX_TOKEN then return nil end
  else
    delay, count, granted_text, lease, max_hold, min_hold, who = 0, text:match(RECORD_PATTERN)
    if not count then return nil end
  end
  count = count == '1' and 1 or count + 0
  local granted = granted_text + 0
  local deadline, min_hold_end = granted + lease, min_hold == '0' and granted or granted + min_hold
  local max_hold_end = max_hold ~= '0' and granted + max_hold
  if count < 1 or count > MAX_COUNT or deadline + delay > MAX_TOKEN or min_hold_end > MAX_TOKEN then return nil end
  if max_hold_end and max_hold_end > MAX_TOKEN then return nil end
  return {id = id, owner = owner, who = who, count = count, granted = granted, granted_text = granted_text, deadline = deadline,
    delay = delay, max_hold_end = max_hold_end or NEVER, min_hold_end = min_hold_end, number = number,
    ends_with_key = not number and lease:byte() == ENDS_WITH_KEY}
end

-- If hold.key_bound is set, the record says that the hold ends with its key, and at that time at the latest.
local function format(hold)
  local granted, key_bound, number = hold.granted, hold.key_bound, hold.number
  local count = hold.count == 1 and '1' or string.format(INT, hold.count)
  local lease = string.format(key_bound and KEY_BOUND_LEASE or INT, (key_bound or hold.deadline) - granted)
  local max_hold = hold.max_hold_end == NEVER and '0' or string.format(INT, hold.max_hold_end - granted)
  local min_hold = hold.min_hold_end == granted and '0' or string.format(INT, hold.min_hold_end - granted)
  local terms = count .. '\31' .. hold.granted_text .. '\31' .. lease .. '\31' .. max_hold .. '\31' .. min_hold .. '\31'
  if not number then return terms .. hold.who end
  local delay = hold.delay == 0 and '0' or string.format(INT, hold.delay)
  number = number == 0 and '0' or string.format(INT, number)
  return RECORD_OF_SEVERAL .. terms .. delay .. '\31' .. number .. '\31' .. hold.who .. '\31' .. hold.owner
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
