-- SPDX-License-Identifier: Apache-2.0
-- Publishes an event that only a daemon knows of, if its key is watched.
-- KEYS: STATE, except in a cluster, where the call must not depend on a slot.
-- ARGV: the name of the state, the lock's key, the message.
local watchers = require('watchers')

local state_key, key, message = unpack(ARGV)
local watched_until = not CLUSTER and redis.call('HGET', KEYS[STATE], STATE_WATCHED_UNTIL)
for _, channel in ipairs(watchers.find(state_key, key, watched_until) or {}) do redis.call('PUBLISH', channel, message) end
return ANSWER_DONE
