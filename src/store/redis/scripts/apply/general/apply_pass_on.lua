-- SPDX-License-Identifier: Apache-2.0
-- Looks after the line of a key where a place in it, or what somebody waited for, was given up.
-- Needs: alive, now, tell, apply_groups, common_aliases, common_answers, common_beside, common_is_many, common_view.
local function pass_on(step, key, ask, all, crowd)
  local how, daemon, free = ask.how, ask.daemon, nil
  -- The daemon's places near the head of the line, up to so many.
  local function places(most)
    local own = {}
    step.queue().walk(key, function(place)
      if match(place, DAEMON_OF_PLACE) == daemon then own[#own + 1] = place end
      return #own == most
    end)
    return own
  end

  if crowd then
    free = many().holds_nothing(crowd) and crowd.kept <= now
    if free then call('UNLINK', key, crowd.index) end
    all = crowd.writer_mark and {FIELD_WRITER, crowd.writer_mark} or all
  elseif #all > 0 then -- what is there may count no more
    if is_many(all) then
      local v = many().whole(all)
      free = v and many().holds_nothing(v) and v.kept <= now
      if free then call('DEL', beside(BESIDE_ENDS, key)) end
    else
      local v = view(key, all)
      free = v and v.total == 0 and v.kept <= now
    end
    if free then call('DEL', key) end
  else
    free = true
  end
  if free then all = {} end
  if how == PASS_ON_LEAVE_ALL then
    step.queue().leave(key, places(math.huge)) -- of more than that, the next time that the key is handed to one of them
  elseif how == PASS_ON_LEAVE then
    call('ZREM', beside(BESIDE_LINE, key), daemon .. '\31' .. ask.number)
  elseif how == PASS_ON_UNCLAIMED and free then
    local heard = tonumber(call('HGET', alive, daemon)) or 0
    try('HSET', alive, daemon, format(INT, -math.abs(heard))) -- which does not make a dead one live
  end
  for i = 1, #all, 2 do
    if all[i] == FIELD_WRITER and how ~= PASS_ON_UNCLAIMED then
      call('HDEL', key, FIELD_WRITER)
      tell(key)
    elseif all[i] == FIELD_RESERVED and all[i + 1] == daemon and (how == PASS_ON_LEAVE_ALL or #places(1) == 0) then
      call('DEL', key)
      free = true
    end
  end
  if free then tell(key, true) end
  return row_released(0, 0, free, 0, '')
end
