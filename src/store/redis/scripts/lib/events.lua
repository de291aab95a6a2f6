-- SPDX-License-Identifier: Apache-2.0
-- Events for watchers. One message carries those of one change to a lock. protocol/news_codec.h has the format.
local watchers = require('watchers')

local function netstring(text) return string.format('%d:', #text) .. text end

-- Notes an event if the key is watched. Requires call.audience. `number` is the lease of EVENT_GRANTED, or the reason of
-- EVENT_LOST. `first` says that nobody held the key before this grant.
local function note(call, lock, event, hold, number, first)
  if not watchers.of(call.audience, lock.key) then return end
  local token = lock.mode == MODE_PERMIT and string.format(INT, hold.number) or lock.token or '0'
  local parts = {event, lock.key, hold.id, hold.owner, hold.who:match('\31(.*)$'), string.format(INT, lock.mode), token,
    hold.note or lock.fields[FIELD_NOTE .. hold.id] or '', string.format(INT, number or 0), first and '1' or '0'}
  for i = 1, #parts do parts[i] = netstring(parts[i]) end
  lock.events = lock.events or {}
  lock.events[#lock.events + 1] = netstring(table.concat(parts))
end

-- Publishes the noted events, once the lock is saved.
local function commit(call, lock)
  local message = table.concat(lock.events)
  for _, channel in ipairs(watchers.of(call.audience, lock.key)) do redis.pcall('PUBLISH', channel, message) end
  lock.events = nil
end

return {note = note, commit = commit}
