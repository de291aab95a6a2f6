-- SPDX-License-Identifier: Apache-2.0
-- Acquires and releases of a key that several may have.
-- Needs: known_ops, now, apply_hold, apply_owner, common_aliases, common_answers, common_holders, common_many, common_many_settle,
-- common_modes, common_record, common_renewal.

-- Sets in `v` the mode that an acquire asks for, with its mark and limit.
local function ask_mode(v, flags)
  local mark = match(flags, MODE_OF_FLAGS)
  if not mark then
    v.mode, v.limit = modes[''], 0
  elseif not mode_many(v, mark) then
    error({err = 'there is no such mode'})
  end
  return v
end

-- Whether one more owner fits beside those who are there.
local function has_room(v)
  if not v.mode.limited then return not v.token or string.byte(v.token) ~= TOKEN_IS_OPEN end
  local taken = v.others_taken or 0
  for _ in pairs(v.counts) do taken = taken + 1 end
  for _ in pairs(v.slots) do taken = taken + 1 end
  return taken < v.limit
end

local function granted_many(v, h, replayed)
  return row_granted(h, v.mode.limited and h.number or tonumber(v.token), v.counts[h.owner], replayed, v.mode.number,
    has_room(v) and 1 or 0)
end

-- One count more for `h`, which is new where `note` is there.
local function add_many(key, ask, v, h, note)
  take_count(h, ask)
  v.counts[h.owner] = (v.counts[h.owner] or 0) + 1
  if note then v.holds[#v.holds + 1] = h end
  settle_many(key, v)
  local fields = {FIELD_HOLD .. h.id, record(h), FIELD_OPS .. h.id, h.ops}
  if v.token then
    fields[5], fields[6] = FIELD_TOKEN, v.token
  end
  if note and note ~= '' then
    fields[#fields + 1], fields[#fields + 2] = FIELD_NOTE .. h.id, note
  end
  if note and (v.waited or find(ask.flags, FLAG_OTHERS_WAIT, 1, true)) then
    fields[#fields + 1], fields[#fields + 2] = FIELD_WAITS, '1'
  end
  call('HSET', key, unpack(fields))
  return granted_many(v, h, 0)
end

-- A new hold for an owner: alone, beside others, or beside his own, with whom it shares a permit's number then.
local function join_many(step, key, ask, v)
  if live_many(v) >= MAX_HOLDS then return {ANSWER_TOO_MANY_HOLDS} end
  local h, number, own = new_hold(ask), nil, 0
  for _, other in ipairs(v.holds) do
    if other.id == h.id then v.used = true end
    if other.owner == ask.owner then
      number, own = other.number, own + 1
    end
  end
  if own >= HOLDS_OF_OWNER then return {ANSWER_TOO_MANY_HOLDS} end
  if v.used then return {ANSWER_HOLD_ID_IN_USE} end
  if not number and v.mode.limited then
    number = next_token(step)
  elseif not number and (live_many(v) == 0 or not v.token) then
    v.token = (find(ask.flags, FLAG_WILL_AGREE, 1, true) and string.char(TOKEN_IS_OPEN) or '') .. format(INT, next_token(step))
  end
  h.owner, h.number, h.delay = ask.owner, number or 0, tonumber(match(ask.flags, DELAY_OF_FLAGS) or 0)
  return add_many(key, ask, v, h, ask.note)
end

-- Nobody has the key. `waited`: somebody waits who is to hear when it is free.
local function first_many(step, key, ask, waited)
  return join_many(step, key, ask, ask_mode({holds = {}, notes = {}, counts = {}, written = {}, dead = {}, changed = {}, slots = {},
    ids = {}, kept = 0, foreign = 0, writer = 0, waited = waited}, ask.flags))
end

-- `v` is what the key has, and `wanted` the mode that is asked for.
local function refuse_many(key, flags, v, wanted)
-- #include common_crowd_some
  if #v.dead > 0 then settle_many(key, v) end
  if find(flags, FLAG_WILL_WAIT, 1, true) and not find(flags, FLAG_ONLY_REENTRY, 1, true) then
    if not v.waits then try('HSET', key, FIELD_WAITS, 1) end
    if wanted.mode.alone then try('HSET', key, FIELD_WRITER, format(INT, now + WRITER_PATIENCE)) end
  end
  local first, last = times_many(v)
  local free_at = v.mode.limited and wanted.mode == v.mode and first or last
  local shown = v.others and some_of_crowd(key, v.index, MAX_HOLDERS, call('ZCOUNT', v.index, '-inf', v.at)) or v
  return row_busy(free_at - now, holders(shown, MAX_HOLDERS), v.mode.number, '')
end

-- Answers false where nothing of the key is left: it is for the caller then.
local function take_many(step, key, ask, all, crowd)
  local owner, flags = ask.owner, ask.flags
  local wanted = ask_mode({mark = '', mode = '', limit = 0}, flags)
  local function flag(letter) return find(flags, letter, 1, true) ~= nil end
  local v = crowd or view_many(all)
  if not v then return {ANSWER_NO_LOCK} end
  local mine, superseded = take_over(key, v, ask)
  if superseded then return row_gone(true, v.counts[owner]) end
  if mine and remembers(mine, ask.op) then
    known_ops().share(key, mine, ask)
    return granted_many(v, mine, 1)
  end
  local count = v.counts[owner] or 0
  if flag(FLAG_REPLAY_ONLY) and mine and mine.id == ask.id then return granted_many(v, mine, 1) end
  if flag(FLAG_REPLAY_ONLY) then return row_gone(live_many(v) > 0, count) end
  local agrees = wanted.mode == v.mode and wanted.limit == v.limit
  if count > 0 then
    if flag(FLAG_REFUSE_REENTRY) then return {ANSWER_REENTRY_REFUSED} end
    if not agrees then return {ANSWER_MODE_REFUSED, v.mode.number, v.limit} end
    if count >= MAX_COUNT then return {ANSWER_TOO_MANY_COUNTS} end
    return mine and add_many(key, ask, v, mine, nil) or join_many(step, key, ask, v)
  end
  if flag(FLAG_ONLY_REENTRY) and live_many(v) == 0 then return row_not_yours() end
  if holds_nothing(v) and v.kept <= now then
    settle_many(key, v)
    return false
  end
  if wanted.mode == v.mode and not agrees then return {ANSWER_MODE_REFUSED, v.mode.number, v.limit} end
  -- Nobody knows which of the stored permits have ended, so a reclaim may overfill a semaphore.
  local fits = has_room(v) or step.reclaimed and v.mode.limited
  if flag(FLAG_ONLY_REENTRY) or not agrees or (v.writer > now and not step.reclaimed) or not fits then
    return refuse_many(key, flags, v, wanted)
  end
  return join_many(step, key, ask, v)
end

local function give_many(_, key, ask, all, crowd)
  local kind, owner = ask.kind, ask.owner
  local v = crowd or view_many(all)
  if not v then return {ANSWER_NO_LOCK} end
  local h, place = find_hold(v, owner, ask.who, kind ~= KIND_UNDO and ask.id or nil)
  if not h then
    if #v.dead > 0 then settle_many(key, v) end
    return row_gone(live_many(v) > 0, v.counts[owner] or 0)
  end
  local given, kept = give_counts(h, ask)
  if not given then return row_unchanged(v.counts[owner], h.count) end
  local left = v.counts[owner] - given
  v.counts[owner] = left > 0 and left or nil
  if h.count == 0 then
    table.remove(v.holds, place)
    end_many(v, h)
    keep_many(v, h, kept)
  else
    kept = 0
  end
  local over = left == 0
  if not v.mode.limited then over, kept = live_many(v) == 0, v.kept end
  settle_many(key, v)
  if h.count > 0 then call('HSET', key, unpack(fields_of(h))) end
  return row_released(left, h.count, over and kept <= now, over and kept > now and kept - now or 0, '')
end
