-- SPDX-License-Identifier: Apache-2.0
-- An acquire of a key that nobody or one owner has, beyond the common case.
-- Needs: alive, now, tell, apply_groups, apply_owner, common_aliases, common_answers, common_beside, common_holders, common_is_many,
-- common_renewal, common_settle, common_view.

-- Nobody has the key: an ownership in whichever mode is asked for.
local function take_first(step, key, ask, waits, claims)
  local flags = ask.flags
  if not claims and find(flags, FLAG_PLACE, 1, true) and step.queue().is_before(key) then
    tell(key, true)
    return row_not_yours()
  end
  if find(flags, FLAGS_OF_SEVERAL) then return many().first(step, key, ask, waits) end
  local token, delay, answer = next_token(step), match(flags, DELAY_OF_FLAGS), nil
  local text = format(INT, token)
  local lease, deadline, max_hold_end = ask.lease, now + ask.lease, ask.max_hold ~= '0' and now + ask.max_hold or 0
-- #include common_cut
  if deadline == max_hold_end then lease = ask.max_hold end
  local owner, hold, ops, op, note = ask.owner, FIELD_HOLD .. ask.id, FIELD_OPS .. ask.id, ask.op .. '\31', ask.note
  local written = '1\31' .. step.now_text .. '\31' .. lease .. '\31' .. ask.max_hold .. '\31' .. ask.min_hold .. '\31' .. ask.who
  local till = format(INT, math.max(deadline + (delay or 0), now + ask.min_hold))
-- #include apply_fresh
  if answer then return answer end
  step.owed = nil
  return token
end

local function take_held(step, key, ask, all, crowd)
  local owner, flags = ask.owner, ask.flags
  if crowd or is_many(all) then
    local row = many().take(step, key, ask, all, crowd)
    if row then return row end
    return take_first(step, key, ask, flags ~= '' and find(flags, FLAG_OTHERS_WAIT, 1, true) ~= nil)
  end
  local function flag(letter) return find(flags, letter, 1, true) ~= nil end
  local v = view(key, all)
  if not v then return {ANSWER_NO_LOCK} end
  local function granted(h, replayed)
    return row_granted(h, tonumber(v.token or 0), v.total, replayed, MODE_EXCLUSIVE, 0)
  end
  local mine, superseded = take_over(key, v, ask)
  if superseded then return row_gone(true, v.total) end
  if mine and remembers(mine, ask.op) then
    known_ops().share(key, mine, ask)
    return granted(mine, 1)
  end
  if flag(FLAG_REPLAY_ONLY) and mine and mine.id == ask.id then return granted(mine, 1) end
  if flag(FLAG_REPLAY_ONLY) then return row_gone(v.total > 0, v.owner == owner and v.total or 0) end
  if v.total > 0 and v.owner == owner then
    if flag(FLAG_REFUSE_REENTRY) then return {ANSWER_REENTRY_REFUSED} end
    if find(flags, FLAGS_OF_SEVERAL) and not many().ask_mode({}, flags).mode.reenters_exclusive then
      return {ANSWER_MODE_REFUSED, MODE_EXCLUSIVE, 0}
    end
    if v.total >= MAX_COUNT then return {ANSWER_TOO_MANY_COUNTS} end
    mine = single().take_again(step, key, ask, v, mine)
    return mine.id and granted(mine, 0) or mine
  end
  if v.total == 0 and v.reserved == ARGV[APPLY_LIFE] and v.kept > now and find(flags, FLAGS_WITH_TURN) and not flag(FLAG_ONLY_REENTRY) then
    call('DEL', key)
    return take_first(step, key, ask, true, true)
  end
  if v.total > 0 or v.kept > now then
    if #v.dead > 0 then settle(key, v) end
    -- Without room for the mark the wake-up comes from the waiter's own clock.
    local foreign = v.foreign > 0 and #v.holds == 0 -- polled for: its program may count the fields
    if flag(FLAG_WILL_WAIT) and not foreign and not v.waits and not flag(FLAG_ONLY_REENTRY) then try('HSET', key, FIELD_WAITS, 1) end
    if flag(FLAG_ONLY_REENTRY) and v.total == 0 then return row_not_yours() end
    local free_in = latest(v) - now
    return row_busy(free_in < math.huge and free_in or -1, v.total > 0 and holders(v, MAX_HOLDERS) or {}, MODE_EXCLUSIVE,
      v.total == 0 and v.reserved or '')
  end
  if flag(FLAG_ONLY_REENTRY) then return row_not_yours() end
  call('DEL', key)
  if v.waits and find(flags, FLAGS_OF_SEVERAL) then tell(key) end
  return take_first(step, key, ask, flag(FLAG_OTHERS_WAIT) or v.waits)
end

local function reclaiming()
-- #include apply_reclaim
  return put_back
end

local function try_take(step, key, ask, all, crowd)
  local flags, grace = ask.flags, step.grace
  local held_times, held_under = match(flags, RECLAIM_OF_FLAGS)
  if held_times and grace <= now then
    flags = FLAG_REPLAY_ONLY
    ask.flags = flags
  elseif held_times then
    return reclaiming()(step, {first = take_first, held = take_held}, key, ask, all, crowd, tonumber(held_times), tonumber(held_under))
  end
  if grace > now and not find(flags, FLAG_VOUCHED, 1, true) then
    -- Not even to who seems to hold the key: a restored copy of the data may be older than a release.
    return {ANSWER_IN_GRACE, grace - now}
  elseif crowd or #all > 0 then
    return take_held(step, key, ask, all, crowd)
  elseif find(flags, FLAG_REPLAY_ONLY, 1, true) then
    return row_gone(false, 0)
  elseif find(flags, FLAG_ONLY_REENTRY, 1, true) then
    return row_not_yours()
  end
  return take_first(step, key, ask, step.owed == key or find(flags, FLAG_OTHERS_WAIT, 1, true) ~= nil)
end

local function take_or_wait(step, key, ask, all, crowd)
  local waited, in_line = step.owed == key, find(ask.flags, FLAGS_IN_LINE)
  if in_line then
    try('HSET', alive, ARGV[APPLY_LIFE], format(INT, now))
    try('PEXPIRE', alive, LINE_EXPIRY)
  end
  local row, flags = try_take(step, key, ask, all, crowd), ask.flags
  if type(row) == 'table' and (row[ROW_CODE] == ANSWER_BUSY or row[ROW_CODE] == ANSWER_IN_GRACE) then
    if find(flags, FLAG_ENTERS, 1, true) then step.queue().enter(key, flags) end
    return row
  end
  -- It means nothing for the line.
  if flags == '' and not waited or not in_line and call('EXISTS', beside(BESIDE_LINE, key)) == 0 then return row end
  return step.queue().mind(key, ask, row, waited)
end
