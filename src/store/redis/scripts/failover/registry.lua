-- SPDX-License-Identifier: Apache-2.0
-- The daemon lives, and holds nothing past the end that is written here for it. In a grace period that may end early it
-- also says that what it held before stands here again; with the last word of that kind the grace is over.
-- KEYS: STATE, DAEMONS, REPLICAS
-- ARGV: MARKER, REGISTRY_LIFE, REGISTRY_RECLAIMED, REGISTRY_LEAVES (ms until it holds nothing any more, then it is
-- forgotten; or nothing), REGISTRY_RESET, REGISTRY_WANTS_RESET, REGISTRY_CAUTIOUS
-- Answers a registry_row (answer_words.h); or ANSWER_NEW_INCARNATION, now, grace ms.
local check_marker = require('state').check_marker
local left = require('state').left
local ledger = require('ledger')
local registration = require('registration')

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
local has_said = string.sub(redis.call('HGET', KEYS[DAEMONS], life) or '', -#opening) == opening
local newly = reclaimed and not has_said
reclaimed = reclaimed or has_said

-- Moves the end of the grace period to the last end among the entries that it still waits for.
local function shorten_grace()
  if not early or grace <= cautious then return end
  local ends = early
  registration.visit_entries(cautious, function(_, holds_until, word)
    if word ~= opening and word ~= SIGNED_OFF then ends = math.max(ends, holds_until) end
    return ends >= grace
  end)
  if ends < grace then
    grace = ends
    redis.call('HSET', state_key, STATE_GRACE, string.format(INT, grace))
  end
end

if ARGV[REGISTRY_LEAVES] ~= '' then
  -- Data that has this write has all of the daemon's earlier ones on this server. So it is waited for only if it has yet to
  -- restore those of another. The entry stays all the same, because its max lease counts until its leases have ended.
  local owes = grace > cautious and not reclaimed
  redis.call('HSET', KEYS[DAEMONS], life, string.format(INT, now + ARGV[REGISTRY_LEAVES]) .. ' ' .. (owes and '' or SIGNED_OFF))
  if not has_said then shorten_grace() end
  -- Data that lacks this call waits for this daemon in vain, so its successor need not wait for a missing replica.
  if ARGV[REGISTRY_RESET] ~= '0' and redis.call('EXISTS', KEYS[REPLICAS]) == 1 then
    registration.reset_replicas(resets + 1)
    registration.list_replicas(now, true)
  end
  return {ANSWER_DONE, now, 0, 0, 0, {}, span, 0, 0, 0}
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
local blind, listed, connected = registration.register({now = now, span = span, grace = grace, early = early,
  opening = opening, life = life, reclaimed = reclaimed, dated = now, cautious = cautious, last_listed = tonumber(st[8]) or 0})
if newly then shorten_grace() end
if early and grace <= cautious then -- earlier releases read the field without looking at the time
  early = nil
  redis.call('HSET', state_key, STATE_EARLY, '')
end
if not registration.is_of_shard() then ledger.reap_if_due(cautious, st[9]) end
return {ANSWER_DONE, now, left({now = now, cautious = cautious}, grace), early and 1 or 0, blind, listed, span, connected,
  resets, wanted}
