-- SPDX-License-Identifier: Apache-2.0
-- What requests mean for the line of a key, and who gets a key that nobody has.
-- Needs: now, tell, common_aliases, common_answers, common_beside, common_line.
local line_is_empty -- as is_before has just seen it

local function enter_line(key, flags)
  local line = beside(BESIDE_LINE, key)
-- #include apply_enter
  if not entered then error(reply) end
end

-- What an acquire that was not refused means for the line.
local function mind_line(key, ask, row, waited)
  local flags, is_empty = ask.flags, line_is_empty
  line_is_empty = nil
  local code = type(row) == 'number' and ANSWER_GRANTED or row[ROW_CODE]
  if code ~= ANSWER_GRANTED or (type(row) == 'table' and row[GRANTED_REPLAYED] == 1) then return row end
  if find(flags, FLAGS_THAT_LEAVE) then
    call('ZREM', beside(BESIDE_LINE, key), ARGV[APPLY_LIFE] .. '\31' .. (match(flags, PLACE_OF_FLAGS) or '0'))
    if find(flags, FLAG_GOES_TO_END, 1, true) then
      enter_line(key, flags)
      is_empty = nil
    end
  end
  if not is_empty and find(flags, FLAG_PLACE, 1, true) then
    -- What stands before that of the same daemon was forgotten there.
    local served, forgotten = tonumber(match(flags, PLACE_OF_FLAGS)), {}
    walk_line(key, function(place)
      local number = tonumber(match(place, '\31(%d+)$')) or 0
      if match(place, DAEMON_OF_PLACE) ~= ARGV[APPLY_LIFE] or number == 0 then return false end
      if number <= served then forgotten[#forgotten + 1] = place end
      return number > served
    end)
    leave_line(key, forgotten)
  end
  if not waited and not find(flags, FLAGS_WITH_OTHERS) and type(row) == 'number' then return row end
  local first = first_in_line(key)
  if not first or first == ARGV[APPLY_LIFE] then return row end
  try('HSET', key, FIELD_WAITS, '1')
  if type(row) == 'number' then return {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, row} end
  local is_new = row[GRANTED_OWNER_COUNT] == 1 -- taking a key once more says nothing of turns
  if is_new then row[GRANTED_OTHERS_FIRST] = 1 end
  -- Others may join, whose turn it is not.
  if row[GRANTED_MORE_FIT] == 1 and (is_new or find(flags, FLAGS_THAT_LEAVE)) then tell(key) end
  return row
end

-- Somebody else's FIFO place is before that of a request that has one.
local function is_before(key)
  local first, is_empty = first_in_line(key)
  line_is_empty = is_empty
  return first and first ~= ARGV[APPLY_LIFE]
end

-- Tells of a key that was released. One that nobody has goes to the first in line, who has some time to
-- claim it. Answers `answer` with that; one that could not say so leaves the key to whoever is quicker.
local function hand_on(step, key, answer)
  local code, first = type(answer) == 'table' and answer[ROW_CODE] or answer, nil
  if (code == ANSWER_BUSY or code == ANSWER_RELEASED) and step.grace <= now and call('EXISTS', key) == 0 then
    first = first_in_line(key)
    if first then
      local till = format(INT, now + CLAIM_TIME)
      local kept = try('HSET', key, FIELD_KEPT, till, FIELD_RESERVED, first, FIELD_WAITS, '1')
      if type(kept) == 'table' and kept.err then first = nil else call('PEXPIREAT', key, till) end
    end
  end
  if first and code == ANSWER_RELEASED then
    answer = row_released(0, 0, false, CLAIM_TIME, first)
    if first == ARGV[APPLY_LIFE] then return answer end
  elseif first then
    answer[BUSY_FREE_IN], answer[BUSY_MODE], answer[BUSY_HANDED_TO] = CLAIM_TIME, MODE_EXCLUSIVE, first
  end
  local channel = beside(BESIDE_FREE, key)
  if first then
-- #include apply_wake
  else
    try(WAKE, channel, '')
  end
  return answer
end
