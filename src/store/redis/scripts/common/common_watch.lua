-- SPDX-License-Identifier: Apache-2.0
-- Somebody watches: what a step did to the holds of a key is read off the hash, before and after, so
-- that it does not matter which of the many ways it went. Each piece of news is a netstring of
-- netstrings: kind (NEWS_...), key, hold id, owner, session, mode, token, note, number (NEWS_GRANTED: ms of the lease;
-- NEWS_LOST: the reason), for NEWS_GRANTED 1 where nobody had the key before.
-- Needs: now, prefix.
local news = {}
local function text(s) return #s .. ':' .. s end
local function int(n) return text(string.format(INT, n)) end

-- Nil where the key is held in a mode that is not known.
local function read_holds(all)
  local read = {order = {}, holds = {}, notes = {}}
  for i = 1, #all, 2 do
    local field, value = all[i], all[i + 1]
    local kind, id = string.sub(field, 1, 2), string.sub(field, 3)
    if string.byte(field) ~= FIELD_MARK then
      read.owner = field
    elseif kind == FIELD_HOLD then
      read.order[#read.order + 1] = id
      read.holds[id] = value
    elseif kind == FIELD_NOTE then
      read.notes[id] = value
    elseif kind == FIELD_TOKEN then
      read.token = value
    elseif kind == FIELD_MODE then
-- #include common_modes
      read.mode = modes[string.sub(value, 1, 1)]
      if not read.mode then return nil end
    end
  end
  return read
end

-- What a hold's record says: its owner, session, token and deadline.
local function parse_hold(read, id)
  local value, owner, number = read.holds[id], read.owner, nil
  local granted, lease, rest = string.match(value, ANY_RECORD_PATTERN)
  if not granted then return nil end
  if string.byte(value) == RECORD_OF_SEVERAL then
    number, rest, owner = string.match(rest, REST_OF_SHARED_PATTERN)
  end
  local session = string.match(rest or '', '\31(.*)$')
  if not session then return nil end
  return {owner = owner or '', session = session, deadline = granted + lease, with_key = string.byte(lease) == ENDS_WITH_KEY,
    token = read.mode and read.mode.limited and number or read.token or '0'}
end

local function put(kind, key, read, id, h, number, fresh)
  news[#news + 1] = text(text(kind) .. text(key) .. text(id) .. text(h.owner) .. text(h.session)
    .. int(read.mode and read.mode.number or MODE_EXCLUSIVE) .. text(h.token) .. text(read.notes[id] or '') .. int(number) .. int(fresh and 1 or 0))
end

-- What happened to a key whose hash was `before`. `kind` and `id`: what was asked for (as in apply.lua; f: to
-- end it at once), of which hold. `untold`: a hold whose grant is not told. Where only some holds were looked at:
-- `after`, these now, and whether others are there, too.
local function note_change(key, before, kind, id, untold, after, others)
  after = after or redis.pcall('HGETALL', key)
  if after.err or before.err then return end
  local was, is = read_holds(before), read_holds(after)
  if not was or not is then return end
  local had = others
  for _, hold in ipairs(was.order) do
    if is.holds[hold] then
      had = true
    else
      local h = parse_hold(was, hold)
      if h and h.deadline <= now then
        put(NEWS_LOST, key, was, hold, h, LOST_BY_EXPIRY)
      elseif h and kind == KIND_FORCE then
        put(NEWS_LOST, key, was, hold, h, LOST_BY_FORCE)
      elseif h and kind == KIND_RELEASE_HOLD then
        put(NEWS_LOST, key, was, hold, h, LOST_BY_SESSION)
      elseif h and (kind == KIND_RELEASE_ONE or kind == KIND_RELEASE_AGAIN) and hold == id then
        put(NEWS_RELEASED, key, was, hold, h, 0)
      elseif h and kind == KIND_UNDO then
        put(NEWS_UNDONE, key, was, hold, h, 0)
      elseif h then
        put(NEWS_LOST, key, was, hold, h, LOST_BY_STORE)
      end
    end
  end
  for _, hold in ipairs(is.order) do
    local h = not was.holds[hold] and hold ~= untold and parse_hold(is, hold)
    if h then
      local left = h.deadline - now
      if h.with_key then left = math.min(left, redis.call('PTTL', key)) end
      put(NEWS_GRANTED, key, is, hold, h, left, not had)
    end
  end
end

local function send_news()
  if #news == 0 then return end
  redis.call('PUBLISH', prefix .. BESIDE_WATCH, table.concat(news))
end
