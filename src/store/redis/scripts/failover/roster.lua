-- SPDX-License-Identifier: Apache-2.0
-- The store's part of the roster (src/store/roster.h): the keepers' seats, and the numbers by which members confirm a new daemon.
-- STATE_ROSTER is "OPENING NUMBER CONFIRMED WANTED", followed by the end and the daemon of each seat, the latest first.

-- Reads the roster's fields. Those of an earlier opening count as empty.
local function read(opening)
  local text, token, kept, protected, awaited, partial_until, mixed_until, stable_at = unpack(redis.call('HMGET', KEYS[STATE],
    STATE_ROSTER, STATE_TOKEN, STATE_KEPT, STATE_PROTECTED, STATE_AWAITED, STATE_PARTIAL, STATE_MIXED_UNTIL,
    SHARD_FIELD_STABLE_AT))
  local of, number, confirmed, wanted, seats = string.match(text or '', '^(%S+) (%d+) (%d+) (%d+)(.*)$')
  if of ~= opening then number, confirmed, wanted, seats = 0, 0, 0, '' end
  local kept_at, kept_until = string.match(kept or '', '^(%d+) (%d+)$')
  token = tonumber(token) or 0
  local roster = {opening = opening, number = tonumber(number), confirmed = tonumber(confirmed), wanted = tonumber(wanted),
    seats = {}, token = token >= 0 and token <= MAX_TOKEN and token or 0, kept_at = tonumber(kept_at) or 0,
    kept_until = tonumber(kept_until) or 0, protected = tonumber(protected) or 0, awaited = awaited or '',
    partial_until = tonumber(partial_until) or 0, mixed_until = tonumber(mixed_until) or 0,
    stable_at = tonumber(stable_at) or math.huge}
  for ends, name in string.gmatch(seats, ' (%d+) (%S+)') do
    roster.seats[#roster.seats + 1] = {ends = tonumber(ends), name = name}
  end
  return roster
end

-- Daemons older than 0.5.0 know no roster, but they wait for a listed replica that lacks their entry. So while two keepers
-- vouch, the list has a replica that does not exist.
local function write(roster)
  local words = {string.format('%s %.0f %.0f %.0f', roster.opening, roster.number, roster.confirmed, roster.wanted)}
  for i, seat in ipairs(roster.seats) do words[i + 1] = string.format('%.0f %s', seat.ends, seat.name) end
  redis.call('HSET', KEYS[STATE], STATE_ROSTER, table.concat(words, ' '))
  if roster.seats[2] then
    redis.call('HSET', KEYS[REPLICAS], REPLICAS_PLACEHOLDER, string.format(INT, roster.seats[2].ends - MAX_LEASE))
  else
    redis.call('HDEL', KEYS[REPLICAS], REPLICAS_PLACEHOLDER)
  end
end

-- A daemon has written an entry that earlier rosters may lack.
local function join(roster)
  if not roster.seats[2] then return end
  roster.wanted = roster.number + 1
  write(roster)
end

-- Frees the daemon's seat, and those that have expired.
local function vacate(roster, name, cautious)
  for i = #roster.seats, 1, -1 do
    if roster.seats[i].name == name or roster.seats[i].ends <= cautious then table.remove(roster.seats, i) end
  end
end

-- Returns whether the daemon has a seat. Two would do, and the third stands in for one that leaves. A daemon gets its
-- `first` seat only if it can call keepers, and not beside a dead one: that may be its own predecessor.
local function take_seat(roster, name, first, now, cautious)
  vacate(roster, name, cautious)
  if #roster.seats >= 3 then return false end
  local listeners = first and redis.pcall('PUBLISH', KEYS[STATE], '')
  if type(listeners) == 'table' or listeners == 0 and roster.seats[1] then return false end
  local position = 1
  while roster.seats[position] and roster.seats[position].ends > now + SEAT_TERM do position = position + 1 end
  table.insert(roster.seats, position, {ends = now + SEAT_TERM, name = name})
  return true
end

-- Asks one keeper for a new roster. Each `turn` asks another, because one may be dead.
local function call_keeper(roster, turn)
  if roster.seats[2] then redis.pcall('PUBLISH', KEYS[STATE], roster.seats[turn % #roster.seats + 1].name) end
end

-- A minimum hold lasts until `ends`. Data that has this call's time, or a later one, also has that hold.
local function note_minimum_hold(roster, now, ends)
  roster.kept_at, roster.kept_until = math.max(now, roster.kept_at + 1), math.max(ends, roster.kept_until)
  redis.call('HSET', KEYS[STATE], STATE_KEPT, string.format('%.0f %.0f', roster.kept_at, roster.kept_until))
end

-- A roster_row (answer_words.h).
local function row(roster)
  return {roster.wanted, roster.confirmed, roster.seats[2] and roster.seats[2].ends or 0, roster.entries or {},
    roster.is_new and roster.number or 0, roster.keeps and 1 or 0, roster.token, roster.kept_at, roster.kept_until,
    roster.protected, roster.awaited}
end

return {read = read, write = write, join = join, vacate = vacate, take_seat = take_seat, call_keeper = call_keeper,
  note_minimum_hold = note_minimum_hold, row = row}
