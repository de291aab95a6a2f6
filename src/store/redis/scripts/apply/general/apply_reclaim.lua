-- SPDX-License-Identifier: Apache-2.0
-- A hold that was there before data was lost stands there again (Reclaim in src/base/store_types.h).
-- `takers` has take_first and take_held of apply_take.lua.
-- Needs: apply_groups, apply_owner, common_aliases, common_answers, common_beside, common_is_many, common_renewal, common_view.

-- The greatest token under which the key is held; infinite where a program holds it that knows of none.
local function newest_token(v)
  if v.foreign > 0 then return math.huge end
  local newest = #v.holds > 0 and tonumber(v.token or 0) or 0
  for _, h in ipairs(v.holds) do newest = math.max(newest, h.number or 0) end
  return newest
end

-- How the hold stands now.
local function as_it_is(step, takers, lock, claim)
  claim.flags = FLAG_REPLAY_ONLY .. FLAG_UNTOLD
  local narrow = call('HLEN', lock) > step.few and view_of(step, lock, claim) or nil
  return takers.held(step, lock, claim, narrow and {} or call('HGETALL', lock), narrow)
end

local function raise_count(lock, claim, from, to)
  if to <= from then return end
  local field, owner = FIELD_HOLD .. claim.id, claim.owner
  local text, total = unpack(call('HMGET', lock, field, owner))
  text = string.gsub(text, '^(%D*)%d+\31', '%1' .. format(INT, to) .. '\31')
  call('HSET', lock, field, text, owner, format(INT, total + to - from))
end

-- The hold `h` is there, but its data may be older than some of `ops`, which `times` includes.
local function catch_up(lock, claim, h, ops, times)
  local known = h.ops
  for op in string.gmatch(ops, '[^\31]+') do
    if not remembers(h, op) then known = known .. op .. '\31' end
  end
  if known == h.ops then return end
  local _, entries = string.gsub(known, '\31', '')
  known = string.gsub(known, '[^\31]*\31', '', math.max(entries - OPS_PER_HOLD, 0))
  call('HSET', lock, FIELD_OPS .. h.id, known)
  raise_count(lock, claim, h.count, times)
end

-- It was taken as if it were new: once, and maybe beside others with an older token.
local function complete(step, takers, lock, claim, times, under)
  raise_count(lock, claim, 1, times)
  local newest = call('HGET', lock, FIELD_TOKEN)
  if newest and tonumber(newest) < under then call('HSET', lock, FIELD_TOKEN, format(INT, under)) end
  step.last_token = math.max(step.last_token, under)
  return as_it_is(step, takers, lock, claim)
end

-- Whether a reclaim under the token `under` is newer than its session's other hold on a key that several may hold. Readers
-- share a token. A session has one hold at a time, but a sessionless reclaim may be of a hold that was released elsewhere.
local function replaces(claim, under, token)
  return under > token or under == token and string.byte(claim.who, -1) ~= 31
end

local function put_back(step, takers, lock, claim, found, narrow, times, under)
  local owner = claim.owner
  local v = narrow or is_many(found) and many().whole(found) or view(lock, found)
  if not v then return {ANSWER_NO_LOCK} end
  -- Another hold of its session's is one that has ended since.
  local there, superseded = take_over(lock, v, claim)
  local is_there, ops = there and there.id == claim.id, match(claim.op, '^\30(.*)')
  if is_there and ops then catch_up(lock, claim, there, ops, times) end
  if superseded or is_there then return as_it_is(step, takers, lock, claim) end
  if there and v.mark and replaces(claim, under, v.mode.limited and there.number or tonumber(v.token or 0)) then
    many().give(step, lock, {kind = KIND_RELEASE_HOLD, owner = owner, who = claim.who, id = there.id, op = ''}, call('HGETALL', lock))
    return put_back(step, takers, lock, claim, call('HGETALL', lock), nil, times, under)
  end
  -- They are separated as in the stored field, so a new hold takes them like one op.
  claim.op = ops or claim.op
  step.reclaimed = under
  local row
  if there then
    row = row_not_yours()
  elseif #found == 0 and not narrow then
    row = takers.first(step, lock, claim, true, true)
  else
    row = takers.held(step, lock, claim, found, narrow)
  end
  local code = type(row) == 'table' and row[ROW_CODE] or ANSWER_GRANTED
  if code == ANSWER_BUSY or code == ANSWER_MODE_REFUSED then
    if narrow then v = many().whole(call('HGETALL', lock)) end
    if newest_token(v) >= under then
      step.reclaimed = nil
      return row_gone(#v.holds > 0 or v.foreign > 0, v.counts and (v.counts[owner] or 0) or v.owner == owner and v.total or 0)
    end
    call('UNLINK', lock, beside(BESIDE_ENDS, lock))
    row = takers.first(step, lock, claim, true, true)
    code = type(row) == 'table' and row[ROW_CODE] or ANSWER_GRANTED
  end
  step.reclaimed = nil
  return code == ANSWER_GRANTED and complete(step, takers, lock, claim, times, under) or row
end
