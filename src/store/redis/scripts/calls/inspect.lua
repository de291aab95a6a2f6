-- SPDX-License-Identifier: Apache-2.0
-- Reports the holders of locks. It changes nothing.
-- KEYS: the locks
-- ARGV: LOOK_ARG_MAX_HOLDERS, LOOK_ARG_STATE, LOOK_ARG_CAUTIOUS; for a single lock also LOOK_ARG_AFTER,
-- LOOK_ARG_LINE, LOOK_ARG_ALIVE.
-- Replies a report_row for each, which for a single lock has its wait queue; or ANSWER_NO_LOCK or a refused_row.
-- It stops early after many holders, so there may be fewer rows than keys.
local clock = require('fast').clock
local index = require('index')
local locks = require('lock')
local modes = require('modes')
local replies = require('replies')
local state = require('state')

local call = state.new(ARGV[LOOK_ARG_STATE], tonumber(ARGV[LOOK_ARG_CAUTIOUS]), clock())
local most, single = tonumber(ARGV[LOOK_ARG_MAX_HOLDERS]), ARGV[LOOK_ARG_LINE] ~= nil
call.sweeps = 0

local function report(key)
  local lock = locks.read(call, key, '', '')
  if not lock or lock.is_string and not single then return {ANSWER_NO_LOCK} end -- a listing would show every cache entry
  local kept_until, kept_permits = lock.kept_until, 0
  for _, time in pairs(lock.kept_permits or {}) do kept_until, kept_permits = math.max(kept_until, time), kept_permits + 1 end
  if not locks.is_held(lock) then
    local kept_for = state.left(call, locks.ends(lock))
    if kept_for <= 0 then return {LOOK_FREE, 0, 0, {}, MODE_EXCLUSIVE, 0, 0, '', 0} end
    return {lock.reserved and LOOK_RESERVED or LOOK_KEPT_BACK, 0, kept_for, {}, lock.mode, lock.limit, 0, '', kept_permits}
  end
  local holds, more = lock.holds, ''
  local count = #holds + (lock.foreign and 1 or 0) + (lock.unread and lock.unread.holds or 0)
  if lock.unread and count + kept_permits < lock.limit and not modes.has_room(lock) then -- unread holds have expired
    kept_until, kept_permits = locks.ends(lock), lock.limit - count
  end
  if lock.unread then holds, more = index.page(call, lock, most, ARGV[LOOK_ARG_AFTER] or '') end
  local token = lock.mode ~= MODE_PERMIT and tonumber(lock.token) or 0
  return {LOOK_HELD, token, math.max(kept_until - call.now, 0), replies.holders(call, lock, holds, lock.foreign, most),
    lock.mode, lock.limit, count, more, kept_permits}
end

-- The first entries of live daemons. A queue of the wrong type has none.
local function waiters()
  local entries, lives = {}, {}
  for _, entry in ipairs(redis.pcall('ZRANGE', ARGV[LOOK_ARG_LINE], 0, MAX_WAITERS - 1)) do
    local daemon = entry:match('^[^\31]*')
    if lives[daemon] == nil then
      lives[daemon] = math.abs(tonumber(redis.pcall('HGET', ARGV[LOOK_ARG_ALIVE], daemon)) or 0) + DAEMON_SILENCE > call.now
    end
    if lives[daemon] then entries[#entries + 1] = entry end
  end
  return entries
end

local rows, holders = {}, 0
for i, key in ipairs(KEYS) do
  local ok, row = pcall(report, key)
  rows[i] = ok and row or {ANSWER_REFUSED, type(row) == 'table' and row.err or tostring(row), 0}
  holders = holders + #(rows[i][REPORT_HOLDERS] or {})
  if holders >= 128 then break end
end
if single and rows[1][REPORT_HOLDERS] then rows[1][REPORT_LINE] = waiters() end
return rows
