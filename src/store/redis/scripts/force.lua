-- SPDX-License-Identifier: Apache-2.0
-- An operator ends holds, or fixes their end.
-- KEYS: STATE, FIRST_LOCK
-- ARGV: MARKER, FORCE_HOLD_ID, FORCE_IMMEDIATE, FORCE_WITHIN, FORCE_AFTER, FORCE_REVOCATION, FORCE_EPOCH
-- Answers ANSWER_FORCED, how many, ms until they are over (-1: never), holders, mode, after which hold to go on; or
-- ANSWER_NO_LOCK, or ANSWER_NEW_INCARNATION, now, grace ms.
local few = 24 -- fields of a lock that is read whole at once
-- #include common_aliases
local state_key = KEYS[STATE]
-- #include common_unmoved
local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local st = call('HMGET', state_key, STATE_INCARNATION, STATE_WATCHED_UNTIL, STATE_OPENING)
if (st[1] or '') .. '/' .. (st[3] or '') ~= ARGV[MARKER] then
-- #include common_newinc
end
-- #include common_names
-- #include common_audience
-- #include common_beside
-- #include common_publish
-- #include common_hold
-- #include common_renewal
-- #include common_view
-- #include common_settle
-- #include common_holders
local lock, chosen, at_once = KEYS[FIRST_LOCK], ARGV[FORCE_HOLD_ID], ARGV[FORCE_IMMEDIATE] == YES
local within, epoch = tonumber(ARGV[FORCE_WITHIN]), tonumber(ARGV[FORCE_EPOCH])

local function epoch_of(h) return tonumber(match(h.who, '^%d+')) end

local function is_meant(h) return (chosen == '' or h.id == chosen) and not (epoch and epoch_of(h) > epoch) end

-- Records the reason among the ops of a resumable session's hold. The first reason stays.
local function note_revocation(h)
  local ops = call('HGET', lock, FIELD_OPS .. h.id) or ''
  if match('\31' .. ops, REVOCATION_PATTERN) then return end
  local _, count = string.gsub(ops, '\31', '')
  if count >= OPS_PER_HOLD then ops = match(ops, '\31(.*)$') end
  call('HSET', lock, FIELD_OPS .. h.id, ops .. ARGV[FORCE_REVOCATION] .. '\31')
end

-- Parts the holds into those that are meant and the others.
local function part(holds)
  local meant, others = {}, {}
  for _, h in ipairs(holds) do
    local to = is_meant(h) and meant or others
    to[#to + 1] = h
  end
  return meant, others
end

-- The hold goes on to its end, which nothing moves any more.
local function fix_end(h)
  if within then h.deadline = math.min(h.deadline, now + within) end
  h.max_hold_end = h.deadline
  call('HSET', lock, FIELD_HOLD .. h.id, record(h))
  if epoch_of(h) > 1 then note_revocation(h) end
  return ends(h)
end

local watched, send
if st[2] and (tonumber(st[2]) or 0) > now then
-- #include common_watch
  watched, send = note_change, send_news
end

-- `before`, and where only some holds were looked at, `after`: what those who watch are told from.
local function answer(count, over, rows, mode, more, before, after, others)
  if watched and before then
    watched(lock, before, at_once and KIND_FORCE or KIND_OTHER, nil, nil, after, others)
    send()
  end
  -- Whose hold it was is told at once. A daemon that cuts one of its own knows.
  if count > 0 and not within and not epoch then redis.pcall('PUBLISH', prefix .. BESIDE_FORCED, chosen .. '\31' .. lock) end
  return {ANSWER_FORCED, count, over < math.huge and over - now or -1, rows, mode, more or ''}
end

-- Of a key that several have: `whole_hash` is what it has, or nil, for as much as its index says, or false where it has none.
local function force_several(whole_hash)
-- #include common_record
-- #include common_many
-- #include common_crowd
-- #include common_crowd_some
-- #include common_crowd_next
-- #include common_many_settle
-- #include force_crowd
-- #include force_many
  local request = {lock = lock, chosen = chosen, at_once = at_once, within = within, watched = watched,
    is_meant = is_meant, part = part, fix_end = fix_end, answer = answer}
  if whole_hash then return force_many(request, whole_hash) end
  if chosen ~= '' then return force_one_of_crowd(request) end
  if not at_once then return not within and fix_some_of_crowd(request) end -- a daemon cuts one hold only
  return not watched and end_crowd(request)
end

local function force_one_owner(all)
  local v = view(lock, all)
  if not v then return {ANSWER_NO_LOCK} end
  local meant, others = part(v.holds)
  local foreign = chosen == '' and v.foreign or 0
  local rows = holders({owner = v.owner, holds = meant, notes = v.notes, foreign = foreign,
    foreign_until = v.foreign_until}, MAX_HOLDERS)
  local count, over = #meant, now
  for _, h in ipairs(meant) do
    if at_once then
      v.total = v.total - h.count
      bury(v, h)
    else
      over = math.max(over, fix_end(h))
    end
  end
  if at_once then v.holds = others end
  if at_once and chosen == '' then
    count = count + (foreign > 0 and 1 or 0)
    v.total, v.foreign, v.kept = 0, 0, 0
  end
  if (at_once or within) and #all > 0 then settle(lock, v) end
  if not at_once and foreign > 0 then over = math.max(over, v.foreign_until) end
  return answer(count, #others == 0 and math.max(over, v.kept) or over, rows, MODE_EXCLUSIVE, nil, all)
end

local fields = redis.pcall('HLEN', lock)
local crowd = type(fields) == 'number' and fields > few and force_several()
if crowd then return crowd end
local found = redis.pcall('HGETALL', lock)
if found.err then return string.find(found.err, 'WRONGTYPE', 1, true) and {ANSWER_NO_LOCK} or found end
for i = 1, #found, 2 do
  if found[i] == FIELD_MODE then return force_several(found) end
end
return force_one_owner(found)
