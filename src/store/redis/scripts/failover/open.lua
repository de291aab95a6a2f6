-- SPDX-License-Identifier: Apache-2.0
-- Compares the marker with the server that the connection talks to, collects the facts for grace_rule.lua, and stores its
-- decision together with the daemon's registry entry.
-- KEYS: STATE, DAEMONS, REPLICAS
-- ARGV: MARKER (of the server, without an opening), OPEN_NO_GRACE, OPEN_LEFT, OPEN_TOKEN, OPEN_LIFE, OPEN_ADDRESS, OPEN_CLOCK,
-- OPEN_LAST_MARKER, OPEN_MAX_LEASE, OPEN_HOLDS_FOR, OPEN_RESET, OPEN_EPOCH, OPEN_SAME_FOR, OPEN_REPLICAS, OPEN_MAY_LAG,
-- OPEN_CAUTIOUS
-- Answers an opened_row (answer_words.h), with ANSWER_NEWER_FORMAT for data of a newer format.
local grace_rule = require('grace_rule')
local hidden_loss = require('hidden_loss')
local registration = require('registration')
local rosters = require('roster')

local state, inc, last_marker = KEYS[STATE], ARGV[MARKER], ARGV[OPEN_LAST_MARKER]
local stored_format, stored_inc, stored_grace, stored_span, token, opening, stored_early, known_at, span_before, parent,
  parent_resets, resets, epoch = unpack(redis.call('HMGET', state, STATE_FORMAT, STATE_INCARNATION, STATE_GRACE, STATE_MAX_LEASE,
  STATE_TOKEN, STATE_OPENING, STATE_EARLY, STATE_MAX_LEASE_KNOWN, STATE_MAX_LEASE_BEFORE, STATE_PARENT, STATE_PARENT_RESETS,
  STATE_RESETS, STATE_EPOCH))
-- The previous release changes the marker and leaves this field as it is.
local epoch_of
epoch, epoch_of = string.match(epoch or '', '^(%d+) (.*)$')
if epoch_of ~= stored_inc then epoch = nil end
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local cautious = math.min(now, ARGV[OPEN_CAUTIOUS])
if stored_format and (tonumber(stored_format) or math.huge) > FORMAT then
  return {ANSWER_NEWER_FORMAT, 0, now, stored_format, '', 0, 0, 0, 0, {}, 0, 0, 0, 0, 0, {}}
end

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
  return uptime and math.max(0, uptime - 1) * 1000, 'the server does not report its uptime'
end

-- A primary without replicas takes a new replication id for its first one, and is the same all the same.
local said = redis.pcall('INFO', 'replication')
if stored_inc and string.match(stored_inc, '^[^:]+') == string.match(inc, '^[^:]+') and type(said) == 'string'
  and string.find(said, 'second_repl_offset:-1', 1, true) then
  inc = stored_inc
end

stored_span = tonumber(stored_span or 0) or 0
-- The store may have lost the greatest max lease with the rest of its data, so each daemon remembers it.
local lost_since = last_marker ~= '' and last_marker ~= inc .. '/' .. (opening or '')
local span = math.max(stored_span, MAX_LEASE, lost_since and tonumber(ARGV[OPEN_MAX_LEASE]) or 0)
stored_grace = tonumber(stored_grace or 0) or now + span -- what cannot be read may have been anything
local seconds, micros = string.match(opening or '', '^(%d+)%.(%d+)$')
local opened_at = seconds and seconds * 1000 + math.floor(micros / 1000) or 0

-- A state without a parent was never opened: it is new, or check_marker has begun it with a full grace period.
if parent and registration.note_if_missing(now, span) then stored_early = '' end
local partial_until, last_listed, stored_address = unpack(redis.call('HMGET', state, STATE_PARTIAL, STATE_LISTED, STATE_ADDRESS))
local own_address = string.match(ARGV[OPEN_ADDRESS], ' .+')

-- When replicas were last listed, which dates the data; and when this server was one of them.
local dated, listed_itself, listed_by = 0, 0, ''
local replicas = redis.call('HGETALL', KEYS[REPLICAS])
for i = 1, #replicas, 2 do
  local listed_at = registration.is_replica(replicas[i]) and tonumber(replicas[i + 1]) or 0
  dated = math.max(dated, listed_at)
  if string.find(' ' .. ARGV[OPEN_ADDRESS] .. ' ', ' ' .. replicas[i] .. ' ', 1, true) then listed_itself = listed_at end
  if replicas[i] == REPLICAS_OF then listed_by = replicas[i + 1] end
end

-- Why its data may lack a daemon that holds something; nil where it was a replica of the marker's incarnation a short while
-- ago, has not restarted since, and has been promoted once.
local function doubt_of_daemons()
  if (tonumber(partial_until) or 0) > cautious then return 'its list of daemons was recently evicted or deleted' end
  if stored_grace > cautious and stored_grace <= now then return 'its clock has jumped during a grace period' end
  local replication, server = redis.pcall('INFO', 'replication'), redis.pcall('INFO', 'server')
  if type(replication) ~= 'string' or type(server) ~= 'string' then return 'it does not report its replication history' end
  local previous = string.match(replication, 'master_replid2:(%x+)')
  local uptime = string.match(server, 'uptime_in_seconds:(%d+)')
  if not (previous and uptime) or listed_by ~= previous then
    return 'it has restarted or was not a replica of the previous primary'
  end
  if listed_itself + span <= now then return 'it was not recently listed as a replica' end
  if now - uptime * 1000 + 1000 + CLOCK_SKEW >= listed_itself then return 'it has just restarted' end
end

-- A marker cannot show a failover away from this server and back, or a loss on a server that hides its ids.
local doubt_of_tenure = hidden_loss(now - opened_at, tonumber(ARGV[OPEN_TOKEN]) > (tonumber(token or 0) or 0),
  ARGV[OPEN_SAME_FOR], ARGV[OPEN_REPLICAS], ARGV[OPEN_MAY_LAG])
if (tonumber(ARGV[OPEN_EPOCH]) or 0) > (tonumber(epoch or '') or math.huge) then
  doubt_of_tenure = 'the sentinels have failed over to another server and back'
end

-- Whether this server has restarted with its own data, and no other can have served in its place.
local function has_restarted_alone()
  return own_address and stored_address == stored_inc .. own_address and not last_listed and dated == 0 and not partial_until
    and ARGV[OPEN_EPOCH] == '' and not registration.is_of_shard() and not doubt_of_tenure
    and type(said) == 'string' and string.find(said, 'connected_slaves:0', 1, true)
end

local life, others = ARGV[OPEN_LIFE], false
local entry_until, reclaimed = string.match(redis.call('HGET', KEYS[DAEMONS], life) or '', '^(%d+) (.*)$')
entry_until = tonumber(entry_until or 0)
-- Each opening adds at most one entry, and removes the expired ones of a portion.
if not registration.visit_entries(cautious, function(name) others = others or name ~= life end, true) then others = true end

local facts = {now = now, span = span, grace = stored_grace, early = (stored_early or '') ~= '', opened_at = opened_at,
  raised_by = (lost_since or stored_grace > now) and span - stored_span or 0, left_at = now - ARGV[OPEN_LEFT],
  holds_until = now + ARGV[OPEN_HOLDS_FOR], no_grace = ARGV[OPEN_NO_GRACE] == YES,
  same_clock = ARGV[OPEN_CLOCK] == YES or math.abs((tonumber(ARGV[OPEN_CLOCK]) or 0) - now) < CLOCK_SKEW}
if stored_inc == inc then
  facts.marker, facts.doubt = 'same', doubt_of_tenure
  epoch = math.max(tonumber(ARGV[OPEN_EPOCH]) or -1, tonumber(epoch or '') or -1)
elseif stored_inc then
  facts.marker, facts.doubt = 'other', doubt_of_daemons()
  parent, parent_resets, epoch = stored_inc .. '/' .. (opening or ''), resets, tonumber(ARGV[OPEN_EPOCH]) or -1
  facts.uptime = last_marker == '' and has_restarted_alone() and unspoilt_uptime()
  if facts.uptime then parent = nil end -- so a daemon that ran before makes the grace period a full one
else
  local uptime, doubt = unspoilt_uptime()
  facts.marker, facts.uptime, facts.doubt = 'none', uptime, not uptime and doubt or nil
  epoch = tonumber(ARGV[OPEN_EPOCH]) or -1
end
facts.origin = last_marker == '' and 'new' or last_marker == parent and 'parent'
  or string.match(last_marker, '^[^/]*') == inc and 'here' or 'elsewhere'
facts.missed_reset = tonumber(ARGV[OPEN_RESET]) > (tonumber(parent_resets or 0) or 0)
-- The data that was promoted is as old as its newest list, whatever has been listed since.
if facts.marker == 'same' and facts.origin ~= 'here' then
  dated = tonumber(redis.call('HGET', KEYS[REPLICAS], REPLICAS_DATED) or 0) or 0
end
facts.registered = entry_until > dated + 2 * span + PAUSE

local grace, early, why = grace_rule(facts)
if not opening or facts.marker ~= 'same' or grace > stored_grace then
  opening = time[1] .. '.' .. time[2]
  redis.call('HDEL', state, STATE_AWAITED)
end
redis.call('HDEL', state, '') -- as in registry.lua
redis.call('HSET', state, STATE_FORMAT, FORMAT, STATE_INCARNATION, inc, STATE_GRACE, string.format(INT, grace),
  STATE_MAX_LEASE, string.format(INT, span), STATE_OPENING, opening, STATE_EARLY, early and '0' or '', STATE_CALM, '',
  STATE_PARENT, parent or '', STATE_PARENT_RESETS, parent_resets or 0, STATE_ADDRESS, inc .. (own_address or ''),
  STATE_EPOCH, epoch >= 0 and string.format(INT, epoch) .. ' ' .. inc or '')
if tonumber(ARGV[OPEN_TOKEN]) > (tonumber(token or 0) or math.huge) then
  redis.call('HSET', state, STATE_TOKEN, ARGV[OPEN_TOKEN])
end
-- The other daemons read a raised value with their next heartbeat (recovery.cc has the interval).
known_at = tonumber(known_at or 0) or 0
local known_span = known_at > now and math.min(tonumber(span_before or 0) or 0, stored_span) or stored_span
if others and MAX_LEASE > stored_span then
  known_at = now + math.max(math.ceil(stored_span / 10), 1000)
  redis.call('HSET', state, STATE_MAX_LEASE_KNOWN, string.format(INT, known_at), STATE_MAX_LEASE_BEFORE,
    string.format(INT, known_span))
end
local blind, listed, connected = registration.register({now = now, span = span, grace = grace, early = early, opening = opening,
  life = life, reclaimed = facts.origin == 'new' or string.sub(reclaimed or '', -#opening) == opening, dated = dated,
  cautious = cautious, last_listed = tonumber(last_listed) or 0})
local roster = rosters.read(opening)
if entry_until <= now then rosters.join(roster) end
local age = dated > now + CLOCK_SKEW and now or math.max(0, now - dated) -- a date by a faster clock says nothing
return {ANSWER_DONE, math.max(0, grace - now), now, why, inc .. '/' .. opening, early and 1 or 0, facts.registered and 1 or 0,
  age, blind, listed, span, MAX_LEASE > known_span and math.max(0, known_at - now) or 0, known_span, connected,
  tonumber(resets or 0) or 0, rosters.row(roster)}
