-- SPDX-License-Identifier: Apache-2.0
-- The rules and fields of locks that several owners hold: readers and permits. src/base/lock_modes.h has the same rules.
local index = require('index')
local record = require('record')

-- Reads a field that only such locks have. Returns whether it is one, with a valid value.
local function parse_field(call, lock, field, value)
  if field == FIELD_MODE and value == MARK_SHARED then
    lock.mode = MODE_SHARED
    return true
  elseif field == FIELD_MODE then
    lock.mode, lock.limit = MODE_PERMIT, value:sub(1, 1) == MARK_PERMIT and record.whole(value:sub(2), MAX_NUMBER) or 0
    return lock.limit > 0
  elseif field == FIELD_WRITER then
    lock.writer_until = record.whole(value, MAX_TOKEN)
    return lock.writer_until
  elseif field == FIELD_INDEXED or field:sub(1, 2) == FIELD_IDS then
    lock.indexed, lock.fields[field] = true, value
    return true
  end
  local kept_until = field:sub(1, 2) == FIELD_KEPT and record.whole(value, MAX_TOKEN)
  if kept_until and kept_until > call.cautious then
    lock.kept_permits = lock.kept_permits or {}
    lock.kept_permits[field] = kept_until
  elseif kept_until then
    lock.changed, lock.ended_permits = true, lock.ended_permits or {}
    table.insert(lock.ended_permits, field)
  end
  return kept_until
end

-- Whether the request's limit conflicts with the key's.
local function has_other_limit(lock, request) return not request.own_limit and (request.limit or 0) ~= lock.limit end

-- Whether one more owner can join under this limit, or else under the key's.
local function has_room(lock, limit)
  limit = limit or lock.limit
  if lock.mode == MODE_SHARED then return not lock.token or lock.token:byte() ~= TOKEN_IS_OPEN end
  local taken = lock.unread and lock.unread.taken or 0
  if lock.kept_permits then
    for _ in pairs(lock.kept_permits) do taken = taken + 1 end
  end
  if taken + #lock.holds < limit then return true end
  local seen = NEW_MAP -- an owner's holds share one permit
  for i = 1, #lock.holds do
    local owner = lock.holds[i].owner
    if not seen[owner] then seen[owner], taken = true, taken + 1 end
  end
  return taken < limit
end

-- Keeps the permit of a hold that has ended. An owner's holds share one permit, so its hold with the least id, if it has
-- another, inherits the time.
local function keep_permit(lock, ended, kept_until)
  local heir
  for _, hold in ipairs(lock.holds) do
    if hold.owner == ended.owner and (not heir or hold.id < heir.id) then heir = hold end
  end
  if heir then
    heir.min_hold_end, heir.changed = math.max(heir.min_hold_end, kept_until), true
    return
  end
  lock.kept_permits = lock.kept_permits or {}
  local field = FIELD_KEPT .. ended.id
  while redis.call('HEXISTS', lock.key, field) == 1 do field = field .. '+' end -- the id was used before
  lock.kept_permits[field] = kept_until
end

-- When the first permit becomes free, if none is renewed or released.
local function first_free(call, lock)
  if lock.unread then return index.first_free(call, lock) end
  local first, ends = NEVER, {}
  for _, hold in ipairs(lock.holds) do ends[hold.owner] = math.max(ends[hold.owner] or 0, record.ends(hold)) end
  for _, time in pairs(ends) do first = math.min(first, time) end
  for _, time in pairs(lock.kept_permits or {}) do first = math.min(first, time) end
  return first
end

return {parse_field = parse_field, has_other_limit = has_other_limit, has_room = has_room, keep_permit = keep_permit,
  first_free = first_free}
