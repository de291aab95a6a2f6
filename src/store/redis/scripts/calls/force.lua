-- SPDX-License-Identifier: Apache-2.0
-- Ends holds at once, or fixes their ends so that no renewal moves them. ForceOp in src/base/store_types.h has the rules.
-- KEYS: STATE, FIRST_LOCK
-- ARGV: MARKER, FORCE_HOLD_ID, FORCE_IMMEDIATE, FORCE_WITHIN, FORCE_AFTER, FORCE_REVOCATION, FORCE_EPOCH, FORCE_CAUTIOUS
-- Replies a forced_row, ANSWER_NO_LOCK, or ANSWER_NEW_INCARNATION as apply.lua does.
local clock = require('fast').clock
local index = require('index')
local ledger = require('ledger')
local locks = require('lock')
local ops = require('ops')
local record = require('record')
local replies = require('replies')
local save = require('save')
local state = require('state')
local watchers = require('watchers')

local key, id, immediate = KEYS[FIRST_LOCK], ARGV[FORCE_HOLD_ID], ARGV[FORCE_IMMEDIATE] == YES
local within, epoch = tonumber(ARGV[FORCE_WITHIN]), tonumber(ARGV[FORCE_EPOCH])
local call, refusal = state.open(ARGV[MARKER], tonumber(ARGV[FORCE_CAUTIOUS]), clock())
if not call then return refusal end

local function epoch_of(hold) return tonumber(hold.who:match('^%d+')) end

local function is_meant(hold) return (id == '' or hold.id == id) and not (epoch and epoch_of(hold) > epoch) end

-- A resumable session's hold also records the reason among its ops. The first reason stays.
local function fix_end(hold)
  hold.deadline = math.min(hold.deadline, call.now + (within or NEVER))
  hold.max_hold_end, hold.ops, hold.changed = hold.deadline, redis.call('HGET', key, FIELD_OPS .. hold.id) or '', true
  if epoch_of(hold) > 1 and not ('\31' .. hold.ops):match(REVOCATION_PATTERN) then
    ops.add(hold, ARGV[FORCE_REVOCATION] .. '\31', hold.id)
  end
end

-- Each of the next two returns how many holds were meant, when they are over, their rows, and a cursor if some are left.

-- All holds of a large lock: they are deleted together, or their ends are fixed one page in each call.
local function force_by_index(lock)
  local holds, more = index.page(call, lock, immediate and MAX_HOLDERS or FORCE_PAGE, ARGV[FORCE_AFTER])
  local rows = replies.holders(call, lock, holds, nil, MAX_HOLDERS)
  if immediate then
    redis.call('UNLINK', key, lock.unread.index)
    ledger.write(call, key, 0)
    call.wake = lock.waits or lock.mode == MODE_PERMIT
    return #lock.holds + lock.unread.holds, call.now, rows, ''
  end
  for _, hold in ipairs(holds) do
    fix_end(hold)
    redis.call('HSET', key, FIELD_HOLD .. hold.id, record.format(hold), FIELD_OPS .. hold.id, hold.ops)
  end
  return #holds, math.max(locks.ends(lock), call.now), rows, more
end

local function force_read(lock)
  local meant, foreign, over = {}, id == '' and lock.foreign, call.now
  for _, hold in ipairs(lock.holds) do
    if is_meant(hold) then meant[#meant + 1] = hold end
  end
  local no_others = #meant == #lock.holds and not (lock.unread and lock.unread.holds > 0)
  local rows = replies.holders(call, lock, meant, foreign, MAX_HOLDERS)
  for i = #lock.holds, 1, -1 do
    local hold = lock.holds[i]
    if is_meant(hold) and immediate then
      locks.remove(call, lock, i, 0, EVENT_LOST, LOST_BY_FORCE)
    elseif is_meant(hold) then
      fix_end(hold)
      over, lock.changed = math.max(over, record.ends(hold)), true
    end
  end
  if immediate and id == '' then
    lock.foreign, lock.kept_until, lock.kept_permits, lock.changed = nil, 0, nil, lock.stored or lock.vanished
  end
  if lock.changed then save(call, lock) end
  if not foreign then lock.foreign = nil end
  return #meant + (foreign and immediate and 1 or 0), no_others and math.max(over, locks.ends(lock)) or over, rows, ''
end

-- Watchers need an event for each hold, so then all are read.
local needs_all = id == '' and (immediate and call.audience and watchers.of(call.audience, key) or not immediate and within)
local lock = locks.read(call, key, not needs_all and '' or nil, id)
if not lock or lock.is_string then return {ANSWER_NO_LOCK} end
local count, over, rows, more = (id == '' and lock.unread and force_by_index or force_read)(lock)
if call.wake then redis.pcall(WAKE, state.beside(call, CHANNEL_FREE, key), '') end
-- A daemon that cuts its own hold needs no notification.
if count > 0 and not within and not epoch then redis.pcall('PUBLISH', call.prefix .. CHANNEL_FORCED, id .. '\31' .. key) end
return {ANSWER_FORCED, count, over < NEVER and over - call.now or -1, rows, lock.mode, more}
