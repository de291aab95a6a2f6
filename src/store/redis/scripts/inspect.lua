-- SPDX-License-Identifier: Apache-2.0
-- Tells who holds what. Changes nothing.
-- KEYS: lock...
-- ARGV: LOOK_ARG_MAX_HOLDERS, LOOK_ARG_STATE; for one key alone also LOOK_ARG_AFTER, LOOK_ARG_LINE, LOOK_ARG_ALIVE
-- Answers for each: LOOK_FREE, LOOK_HELD or LOOK_KEPT_BACK, and the cells of row_report; of one key alone also
-- REPORT_LINE; or ANSWER_NO_LOCK or ANSWER_REFUSED. There may be fewer answers than keys.
local enough = 128 -- holders in one step
local few = 24 -- fields of a lock that is read whole at once
local state_key = ARGV[LOOK_ARG_STATE]
-- #include common_unmoved
-- #include common_names
local call, match, sub = redis.call, string.match, string.sub
local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
-- #include common_hold
-- #include common_view
-- #include common_holders
local shown_holders = tonumber(ARGV[LOOK_ARG_MAX_HOLDERS])

local function row_report(code, token, kept_for, rows, mode, limit, holds, more)
  return {code, token, kept_for, rows, mode, limit, holds, more or ''}
end

local many_parts
local function many()
  if not many_parts then
-- #include common_beside
-- #include common_record
-- #include common_many
-- #include common_crowd
-- #include common_crowd_some
-- #include common_crowd_next
-- #include inspect_many
    many_parts = {by_index = look_by_index, look = look_many}
  end
  return many_parts
end

-- #include common_is_many

local function try_crowd(key)
  local fields = redis.pcall('HLEN', key)
  if type(fields) ~= 'number' or fields <= few then return nil end
  local ok, row = pcall(many().by_index, key)
  return ok and row or nil
end

local answers, shown = {}, 0
for i, key in ipairs(KEYS) do
  if shown >= enough then break end
  local crowd = try_crowd(key)
  local all = crowd and {} or redis.pcall('HGETALL', key)
  if all.err and ARGV[LOOK_ARG_LINE] then -- a listing would show every cache entry
-- #include common_string_lock
    all = string_lock(key) or all
  end
  local several = not all.err and is_many(all)
  local v = not crowd and not all.err and not several and view(key, all)
  if crowd then
    answers[i] = crowd
  elseif several then
    answers[i] = many().look(all)
  elseif all.err and not string.find(all.err, 'WRONGTYPE', 1, true) then
    answers[i] = {ANSWER_REFUSED, all.err, 0}
  elseif not v then
    answers[i] = {ANSWER_NO_LOCK}
  elseif v.total > 0 then
    answers[i] = row_report(LOOK_HELD, tonumber(v.token or 0), 0, holders(v, shown_holders), MODE_EXCLUSIVE, 0,
      #v.holds + (v.foreign > 0 and 1 or 0))
  elseif v.kept > now then
    answers[i] = row_report(LOOK_KEPT_BACK, 0, v.kept - now, {}, MODE_EXCLUSIVE, 0, 0)
  else
    answers[i] = row_report(LOOK_FREE, 0, 0, {}, MODE_EXCLUSIVE, 0, 0)
  end
  shown = shown + (answers[i][REPORT_HOLDERS] and type(answers[i][REPORT_HOLDERS]) == 'table' and #answers[i][REPORT_HOLDERS] or 0)
end
if ARGV[LOOK_ARG_LINE] and answers[1][ROW_CODE] < ANSWER_NO_LOCK then
  local places, lives = {}, {}
  -- A line that is none has nobody in it.
  for _, place in ipairs(redis.pcall('ZRANGE', ARGV[LOOK_ARG_LINE], 0, MAX_WAITERS - 1)) do
    local daemon = match(place, DAEMON_OF_PLACE)
    if lives[daemon] == nil then
      local heard = redis.pcall('HGET', ARGV[LOOK_ARG_ALIVE], daemon)
      heard = type(heard) == 'string' and tonumber(heard) or 0
      lives[daemon] = math.abs(heard) + DAEMON_SILENCE > now
    end
    if lives[daemon] then places[#places + 1] = place end
  end
  answers[1][REPORT_LINE] = places
end
return answers
