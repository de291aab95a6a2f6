-- SPDX-License-Identifier: Apache-2.0
-- The rows that answer a request. protocol/answer_words.h names their cells. -1 stands for a time without an end.
local locks = require('lock')
local modes = require('modes')

local function granted(call, lock, hold, replayed, others_first)
  local max_hold_left = hold.max_hold_end < NEVER and hold.max_hold_end - call.now or -1
  -- A revoked hold ends at its max hold, so the others need no search.
  local revoked = hold.deadline == hold.max_hold_end and ('\31' .. hold.ops):match(REVOCATION_PATTERN)
  local more_fit = lock.mode ~= MODE_EXCLUSIVE and modes.has_room(lock)
  return {ANSWER_GRANTED, lock.mode == MODE_PERMIT and hold.number or (lock.token or 0) + 0, hold.id,
    locks.count(lock, hold.owner), hold.count, hold.deadline - call.now, max_hold_left, replayed and 1 or 0, lock.mode,
    more_fit and 1 or 0, others_first and 1 or 0, revoked and revoked + 0 or 0,
    call.now > hold.granted and call.now - hold.granted or 0}
end

local function gone(lock, owner) return {ANSWER_HOLD_GONE, locks.is_held(lock) and 1 or 0, locks.count(lock, owner)} end

-- At most `most` rows: of the holds that end first, and then of the foreign part of the lock.
local function holders(call, lock, holds, foreign, most)
  if #holds > most then
    table.sort(holds, function(a, b) return a.deadline < b.deadline or a.deadline == b.deadline and a.id < b.id end)
  end
  local rows = {}
  for i = 1, #holds < most and #holds or most do
    local hold = holds[i]
    local age = call.now > hold.granted and call.now - hold.granted or 0 -- the clock may have been set back
    rows[i] = {hold.owner, hold.id, hold.who:match('\31(.*)$'), hold.count, lock.fields[FIELD_NOTE .. hold.id] or '', age,
      hold.deadline - call.now, 0, hold.number or 0, hold.max_hold_end < NEVER and hold.max_hold_end - call.now or -1,
      hold.min_hold_end > call.now and hold.min_hold_end - call.now or 0, hold.delay}
  end
  if foreign and #rows < most then
    local left = foreign.ends < NEVER and foreign.ends - call.now or -1
    rows[#rows + 1] = {foreign.owner, '', '', foreign.count, '', -1, left, 1, 0, -1, 0, 0}
  end
  return rows
end

return {granted = granted, gone = gone, holders = holders}
