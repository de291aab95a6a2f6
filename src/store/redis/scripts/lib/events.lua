-- SPDX-License-Identifier: Apache-2.0
-- Events for watchers. One message carries those of a whole call. protocol/news_codec.h has the format.

local function netstring(text) return string.format('%d:', #text) .. text end

-- Notes an event, which counts once the lock is saved. `number` is the lease of EVENT_GRANTED, or the reason of EVENT_LOST.
-- `first` says that nobody held the key before this grant.
local function note(lock, event, hold, number, first)
  local token = lock.mode == MODE_PERMIT and string.format(INT, hold.number) or lock.token or '0'
  local parts = {event, lock.key, hold.id, hold.owner, hold.who:match('\31(.*)$'), string.format(INT, lock.mode), token,
    hold.note or lock.fields[FIELD_NOTE .. hold.id] or '', string.format(INT, number or 0), first and '1' or '0'}
  for i = 1, #parts do parts[i] = netstring(parts[i]) end
  lock.events = lock.events or {}
  lock.events[#lock.events + 1] = netstring(table.concat(parts))
end

local function commit(call, lock)
  call.events = call.events or {}
  call.events[#call.events + 1], lock.events = table.concat(lock.events), nil
end

local function publish(call) redis.pcall('PUBLISH', call.prefix .. CHANNEL_WATCH, table.concat(call.events)) end

return {note = note, commit = commit, publish = publish}
