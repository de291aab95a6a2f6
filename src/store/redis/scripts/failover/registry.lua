-- SPDX-License-Identifier: Apache-2.0
-- The daemon lives, and holds nothing past the end that is written here for it. In a grace period that may end early it
-- also says that what it held before stands here again; with the last word of that kind the grace is over.
-- KEYS: STATE, DAEMONS, REPLICAS
-- ARGV: MARKER, REGISTRY_LIFE, REGISTRY_RECLAIMED, REGISTRY_LEAVES (ms until it holds nothing any more, then it is
-- forgotten; or nothing), REGISTRY_RESET, REGISTRY_WANTS_RESET, REGISTRY_CAUTIOUS, and those of the roster (request_words.h)
-- Answers a registry_row (answer_words.h); or ANSWER_NEW_INCARNATION, now, grace ms.
local check_marker = require('state').check_marker
local left = require('state').left
local ledger = require('ledger')
local registration = require('registration')
local rosters = require('roster')

local state_key, life, reclaimed = KEYS[STATE], ARGV[REGISTRY_LIFE], ARGV[REGISTRY_RECLAIMED] == YES
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local cautious = math.min(now, ARGV[REGISTRY_CAUTIOUS])
local st = redis.call('HMGET', state_key, STATE_INCARNATION, STATE_OPENING, STATE_GRACE, STATE_MAX_LEASE, STATE_EARLY,
  STATE_RESETS, STATE_RESET_WANTED, STATE_LISTED, STATE_REAPED)
if (st[1] or '') .. '/' .. (st[2] or '') ~= ARGV[MARKER] then return check_marker(ARGV[MARKER], now) end
local opening, grace, early = st[2], tonumber(st[3] or 0) or 0, tonumber(st[5] or '')
local span = math.max(tonumber(st[4] or 0) or 0, MAX_LEASE)
local resets, wanted = tonumber(st[6] or 0) or 0, tonumber(st[7] or 0) or 0
if BEFORE_REDIS_7 then redis.call('HDEL', state_key, '') end -- if it is full, it lets a script go on once that has written
if registration.note_if_missing(now, span) then early = nil end
-- Said once, it stays; and only with a new word there is something to look for.
local entry = redis.call('HGET', KEYS[DAEMONS], life) or ''
local has_said = string.sub(entry, -#opening) == opening
local newly = reclaimed and not has_said
reclaimed = reclaimed or has_said

local roster = rosters.read(opening)
if grace <= cautious and ARGV[REGISTRY_MINIMUM_HOLD] ~= '0' then
  rosters.note_minimum_hold(roster, now, now + ARGV[REGISTRY_MINIMUM_HOLD])
end
if registration.is_of_shard() and tonumber(ARGV[REGISTRY_TOKEN]) > roster.token then -- its slots have their own tokens
  redis.call('HSET', state_key, STATE_TOKEN, ARGV[REGISTRY_TOKEN])
end

local function note_awaited(name)
  if name ~= roster.awaited then redis.call('HSET', state_key, STATE_AWAITED, name) end
  roster.awaited = name
end

-- Moves the end of the grace period to the last end among the entries that it still waits for.
local function shorten_grace()
  if not early or grace <= cautious then return end
  local ends, awaited = early, ''
  registration.visit_entries(cautious, function(name, holds_until, word)
    if word ~= opening and word ~= SIGNED_OFF and holds_until > ends then ends, awaited = holds_until, name end
    return ends >= grace
  end)
  note_awaited(awaited)
  if ends < grace then
    grace = ends
    redis.call('HSET', state_key, STATE_GRACE, string.format(INT, grace))
  end
end

if ARGV[REGISTRY_LEAVES] ~= '' then
  -- Data that has this write has all of the daemon's earlier ones on this server. So it is waited for only if it has yet to
  -- restore those of another. The entry stays all the same, because its max lease counts until its leases have ended.
  local owes = grace > cautious and not reclaimed
  local holds_until = ARGV[REGISTRY_LEAVES] == '0' and 0 or now + ARGV[REGISTRY_LEAVES]
  redis.call('HSET', KEYS[DAEMONS], life, string.format(INT, holds_until) .. ' ' .. (owes and '' or SIGNED_OFF))
  if holds_until == 0 and redis.call('HLEN', KEYS[DAEMONS]) > 200 then redis.call('HDEL', KEYS[DAEMONS], life) end
  if not has_said then shorten_grace() end
  -- Data that lacks this call waits for this daemon in vain, so its successor need not wait for a missing replica.
  if ARGV[REGISTRY_RESET] ~= '0' and redis.call('EXISTS', KEYS[REPLICAS]) == 1 then
    registration.reset_replicas(resets + 1)
    registration.list_replicas(now, true)
  end
  if roster.seats[1] and redis.call('EXISTS', KEYS[REPLICAS]) == 1 then
    rosters.vacate(roster, life, cautious)
    rosters.write(roster)
    rosters.call_keeper(roster, 0)
  end
  return {ANSWER_DONE, now, 0, 0, 0, {}, span, 0, 0, 0, rosters.row(roster)}
end
if tonumber(ARGV[REGISTRY_RESET]) > resets then
  resets = tonumber(ARGV[REGISTRY_RESET])
  registration.reset_replicas(resets)
end
if tonumber(ARGV[REGISTRY_WANTS_RESET]) > wanted then
  wanted = tonumber(ARGV[REGISTRY_WANTS_RESET])
  redis.call('HSET', state_key, STATE_RESET_WANTED, string.format(INT, wanted))
end

-- The greatest max lease of the daemons that may still hold something. It ends the name of each; older releases omit it.
local function greatest_in_use()
  local greatest = MAX_LEASE
  registration.visit_entries(cautious, function(name)
    greatest = math.max(greatest, tonumber(string.match(name, ':(%d+)$') or span))
    return greatest >= span
  end)
  return greatest
end
if span > MAX_LEASE and grace <= cautious then span = greatest_in_use() end
if span ~= tonumber(st[4] or 0) then redis.pcall('HSET', state_key, STATE_MAX_LEASE, string.format(INT, span)) end
local takes_reports = grace > cautious and not early
local blind, listed, connected = registration.register({now = now, span = span, grace = grace, early = early,
  opening = opening, life = life, reclaimed = reclaimed, dated = now, cautious = cautious, last_listed = tonumber(st[8]) or 0,
  report = takes_reports and ARGV[REGISTRY_REPORT] ~= '' and ARGV[REGISTRY_REPORT] .. ' '})
if (tonumber(string.match(entry, '^%d+')) or 0) <= now then rosters.join(roster) end
if newly then shorten_grace() end

-- Names and reports by turns. In a grace period, entries of the old data are left to the rosters. If the registry may lack a
-- daemon, or an older daemon may have left a minimum hold, the list has one that never reports.
local function list_entries()
  local entries, suffix = {}, ' ' .. opening
  local written_here = grace > cautious and string.match(opening, '^%d+') * 1000 + 2 * span + 2 * PAUSE or 0
  -- An expired entry in a roster only prolongs a pause, so most rosters of a large registry are not checked for them.
  if grace <= cautious and roster.number % 8 ~= 0 and redis.call('HLEN', KEYS[DAEMONS]) > 200 then
    entries = {table.concat(redis.call('HKEYS', KEYS[DAEMONS]), ' '), ''}
  else
    registration.visit_entries(cautious, function(name, holds_until, word)
      local report = grace > cautious and string.sub(word, -#suffix) == suffix and string.sub(word, 1, -#suffix - 1)
      if report or holds_until >= written_here then entries[#entries + 1], entries[#entries + 2] = name, report or '' end
    end)
  end
  if math.max(roster.partial_until, roster.mixed_until, registration.is_of_shard() and roster.stable_at or 0) > cautious then
    entries[#entries + 1], entries[#entries + 2] = '?', ''
  end
  return entries
end

if takes_reports and ARGV[REGISTRY_ENDS_WITH] ~= '0' and 2 * ARGV[REGISTRY_ENDS_WITH] == #list_entries() then
  roster.protected, grace = math.max(roster.protected, grace), 0
  redis.call('HSET', state_key, STATE_GRACE, '0', STATE_PROTECTED, string.format(INT, roster.protected), STATE_AWAITED, '')
elseif takes_reports and ARGV[REGISTRY_AWAITED] ~= '' then
  note_awaited(ARGV[REGISTRY_AWAITED])
end
if early and grace <= cautious then -- earlier releases read the field without looking at the time
  early = nil
  redis.call('HSET', state_key, STATE_EARLY, '')
end
if grace <= cautious then
  local confirms = tonumber(ARGV[REGISTRY_CONFIRMS])
  -- Seats would only delay older daemons.
  roster.keeps = ARGV[REGISTRY_KEEPS] == YES and roster.mixed_until <= cautious
    and rosters.take_seat(roster, life, ARGV[REGISTRY_HAS_KEPT] ~= YES, now, cautious)
  roster.is_new = roster.keeps or ARGV[REGISTRY_READS] == YES
  if roster.is_new then roster.number, roster.entries = roster.number + 1, list_entries() end
  if roster.is_new or confirms > roster.confirmed then
    roster.confirmed = math.max(roster.confirmed, confirms)
    rosters.write(roster)
  end
elseif takes_reports and ARGV[REGISTRY_READS] == YES then
  roster.entries = list_entries()
end
if not registration.is_of_shard() then ledger.reap_if_due(cautious, st[9]) end
return {ANSWER_DONE, now, left({now = now, cautious = cautious}, grace), early and 1 or 0, blind, listed, span, connected,
  resets, wanted, rosters.row(roster)}
