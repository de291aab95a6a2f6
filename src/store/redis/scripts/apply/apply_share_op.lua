-- SPDX-License-Identifier: Apache-2.0
-- The acquire `ask` is told what its op got before, under the hold `mine`. Who only asks (FLAG_REPLAY_ONLY) does not rely
-- on it. Statements, not a function (apply.lua says why).
-- Needs: ask, call, find, key, known_ops, mine.
local shared = ask.op
if not find(ask.flags, FLAG_REPLAY_ONLY, 1, true) and not known_ops().is_of(mine, shared, ask.id) then
  known_ops().replace(mine, shared, shared .. '\31\30\31')
  call('HSET', key, FIELD_OPS .. mine.id, mine.ops)
end
