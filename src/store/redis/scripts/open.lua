-- SPDX-License-Identifier: Apache-2.0
-- Compares the marker with the server that the connection talks to, and opens a grace period where
-- holds may live that the data does not know: it has lost them, or the daemon was told of them elsewhere.
-- KEYS: STATE, DAEMONS, REPLICAS
-- ARGV: MARKER (of the server, without an opening), OPEN_NO_GRACE, OPEN_BEFORE, OPEN_LEFT, OPEN_TOKEN, OPEN_LIFE, OPEN_ADDRESS,
-- OPEN_CLOCK, OPEN_LAST_MARKER, OPEN_MAX_LEASE
-- Answers ANSWER_DONE (ANSWER_NEWER_FORMAT: data of a newer format), grace ms, now, why, the marker, whether the grace may
-- end early, whether the daemon's entry was there and up to date, how old the data was in ms, blind ms, the replicas listed
-- lately, the greatest max lease, ms until the other daemons have read this one's, the greatest that all of them know until then.
local state, inc, before = KEYS[STATE], ARGV[MARKER], ARGV[OPEN_BEFORE]
local st = redis.call('HMGET', state, STATE_FORMAT, STATE_INCARNATION, STATE_GRACE, STATE_MAX_LEASE, STATE_TOKEN, STATE_OPENING, STATE_EARLY,
  STATE_MAX_LEASE_KNOWN, STATE_MAX_LEASE_BEFORE)
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
if st[1] and (tonumber(st[1]) or math.huge) > FORMAT then return {ANSWER_NEWER_FORMAT, 0, now, st[1], '', 0, 0, 0, 0, {}, 0, 0, 0} end

local stored_span = tonumber(st[4] or 0) or 0
-- The store may have lost the greatest max lease with the rest of its data, so each daemon remembers it.
local lost_since = ARGV[OPEN_LAST_MARKER] ~= '' and ARGV[OPEN_LAST_MARKER] ~= inc .. '/' .. (st[6] or '')
local span = math.max(stored_span, MAX_LEASE, lost_since and tonumber(ARGV[OPEN_MAX_LEASE]) or 0)
local grace = tonumber(st[3] or 0) or now + span -- what cannot be read may have been anything
local why = 'same incarnation'
local grace_before = grace

-- Milliseconds since the server started, at least, or nil where its statistics know of lost data or
-- nothing. The server subtracts whole seconds, so it may claim one that it has only begun.
local function unspoilt_uptime()
  local stats = redis.pcall('INFO', 'commandstats')
  local server = redis.pcall('INFO', 'server')
  local general = redis.pcall('INFO', 'stats')
  if type(stats) ~= 'string' or type(server) ~= 'string' or type(general) ~= 'string' then
    return nil, 'the server keeps no statistics'
  end
  -- Before Redis 7 the subcommands of CONFIG are not told apart.
  for _, command in ipairs({'flushall', 'flushdb', 'swapdb', 'config|resetstat', 'config', 'debug',
    'replicaof', 'slaveof'}) do
    if string.find(stats, 'cmdstat_' .. command .. ':', 1, true) then
      return nil, 'the server has run ' .. string.upper(string.gsub(command, '|', ' '))
    end
  end
  if string.match(general, 'evicted_keys:(%d+)') ~= '0' then return nil, 'the server evicts keys' end
  local uptime = string.match(server, 'uptime_in_seconds:(%d+)')
  return uptime and math.max(0, uptime - 1) * 1000, 'the server does not tell its uptime'
end

-- A primary without replicas takes a new replication id for its first one, and is the same all the same.
local said = redis.pcall('INFO', 'replication')
if st[2] and st[2] ~= inc and string.match(st[2], '^[^:]+') == string.match(inc, '^[^:]+') and type(said) == 'string'
  and string.find(said, 'second_repl_offset:-1', 1, true) then
  if before == inc then before = st[2] end
  inc = st[2]
end

-- When replicas were last listed, which dates the data; and when this server was one of them.
local dated, listed_itself, listed_by = 0, 0, ''
local replicas = redis.call('HGETALL', KEYS[REPLICAS])
for i = 1, #replicas, 2 do
  local listed_at = string.find(replicas[i], ':', 1, true) and tonumber(replicas[i + 1]) or 0
  dated = math.max(dated, listed_at)
  if string.find(' ' .. ARGV[OPEN_ADDRESS] .. ' ', ' ' .. replicas[i] .. ' ', 1, true) then listed_itself = listed_at end
  if replicas[i] == REPLICAS_OF then listed_by = replicas[i + 1] end
end

-- Why its data may lack a daemon that holds something; nil where it was a replica of the marker's incarnation a short while
-- ago, has not restarted since, and has been promoted once.
local function doubt_of_daemons()
  local replication, server = redis.pcall('INFO', 'replication'), redis.pcall('INFO', 'server')
  if type(replication) ~= 'string' or type(server) ~= 'string' then return 'it does not say who it was' end
  local previous = string.match(replication, 'master_replid2:(%x+)')
  local uptime = string.match(server, 'uptime_in_seconds:(%d+)')
  local clock = tonumber(ARGV[OPEN_CLOCK])
  if not (previous and uptime) or listed_by ~= previous then return 'it was no replica of the last one' end
  if listed_itself + span <= now then return 'it was not listed as a replica lately' end
  if now - uptime * 1000 + 1000 + CLOCK_SKEW >= listed_itself then return 'it has just restarted' end
  if not clock then return 'this daemon has just started' end
  if math.abs(clock - now) >= CLOCK_SKEW then return 'its clock is not that of the last one' end
end

local life, holds_until, reclaimed = ARGV[OPEN_LIFE], 0, before == '' and st[6]
local daemons, others = redis.call('HGETALL', KEYS[DAEMONS]), false
for i = 1, #daemons, 2 do
  local until_then, last_reclaimed = string.match(daemons[i + 1], '^(%d+) (.*)$')
  until_then = tonumber(until_then or 0)
  if daemons[i] == life then
    holds_until, reclaimed = until_then, last_reclaimed
  elseif until_then <= now then
    redis.call('HDEL', KEYS[DAEMONS], daemons[i])
  else
    others = true
  end
end
-- The data that was promoted is as old as its newest list, whatever has been listed since.
if st[2] == inc and before ~= inc then dated = tonumber(redis.call('HGET', KEYS[REPLICAS], REPLICAS_DATED) or 0) or 0 end
local up_to_date = holds_until > dated + 2 * span + PAUSE
local early = st[7] ~= '' and st[7]
if st[2] ~= inc then
  local gap = st[2] and doubt_of_daemons()
  early = st[2] and not gap and string.format(INT, early or (grace > now and grace or 0))
  grace = now + span
  why = early and 'a replica was promoted; this may end early' or 'another server, and ' .. (gap or 'its data is gone')
  if not st[2] and before ~= '' then
    why = before == inc and 'the marker is gone' or 'this daemon comes from another server'
  elseif not st[2] then
    local uptime, doubt = unspoilt_uptime()
    if not uptime then
      why = 'no marker, and ' .. doubt
    elseif uptime > span then
      grace, why = 0, 'new to this server'
    else
      grace, why = now + span - uptime, 'new to this server, which is young'
    end
  end
end
if st[2] == inc and span > stored_span and grace > 0 and (lost_since or grace > now) then
  grace, why, early = grace + span - stored_span, 'a daemon has a greater --max-lease', false
end
local granted_elsewhere = before ~= '' and before ~= inc and now - ARGV[OPEN_LEFT] + span or 0
-- Where it has an entry, an early end has waited for it.
if granted_elsewhere > math.max(grace, now) and not (early and up_to_date) then
  grace, why, early = granted_elsewhere, 'this daemon comes from another server', false
end
if ARGV[OPEN_NO_GRACE] == YES and grace > now then
  grace, why, early = 0, 'the operator vouches that nobody holds', false
end
local opening = st[6]
if not opening or st[2] ~= inc or grace > grace_before then opening = time[1] .. '.' .. time[2] end
redis.call('HDEL', state, '') -- as in common_registry
redis.call('HSET', state, STATE_FORMAT, FORMAT, STATE_INCARNATION, inc, STATE_GRACE, string.format(INT, grace),
  STATE_MAX_LEASE, string.format(INT, span), STATE_OPENING, opening, STATE_EARLY, early or '', STATE_CALM, '')
if tonumber(ARGV[OPEN_TOKEN]) > (tonumber(st[5] or 0) or math.huge) then
  redis.call('HSET', state, STATE_TOKEN, ARGV[OPEN_TOKEN])
end
-- The other daemons read a raised value with their next heartbeat (registration.cc has the interval).
local known_at = tonumber(st[8] or 0) or 0
local known_span = known_at > now and math.min(tonumber(st[9] or 0) or 0, stored_span) or stored_span
if others and MAX_LEASE > stored_span then
  known_at = now + math.max(math.ceil(stored_span / 10), 1000)
  redis.call('HSET', state, STATE_MAX_LEASE_KNOWN, string.format(INT, known_at), STATE_MAX_LEASE_BEFORE, string.format(INT, known_span))
end
reclaimed = before == '' or reclaimed == opening
-- #include common_registry
local blind, listed = register({now = now, span = span, grace = grace, early = early, opening = opening, life = life,
  reclaimed = reclaimed, dated = dated})
return {ANSWER_DONE, math.max(0, grace - now), now, why, inc .. '/' .. opening, early and 1 or 0, up_to_date and 1 or 0,
  now - dated, blind, listed, span, MAX_LEASE > known_span and math.max(0, known_at - now) or 0, known_span}
