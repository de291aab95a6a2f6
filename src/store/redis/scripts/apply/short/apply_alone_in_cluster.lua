-- SPDX-License-Identifier: Apache-2.0
-- apply_alone for a cluster: the acquire of a free key or the release of a sole hold, which has a call for itself. Statements, not a
-- function (apply.lua says why).
-- STATE_CALM proves nothing here: open_slot.lua does not empty it, and watchers only subscribe. So this checks migration, watchers,
-- marker and grace period as the rest of the script does, and leaves the request to the rest if any of them is in the way.
-- Needs: at, brief, ends, fields, fresh, hold, key, keys, next_op, op, ops, owner, packed, short, state_key, try, who.
local minds_calm = false
if short and #keys == FIRST_LOCK then
  fields = try('HLEN', key) -- in a migrating slot this is an error for a missing key, so 0 makes common_unmoved needless
  if fields == (fresh and 0 or 4) then
-- #include common_names
    local _, kind, _, _, marker = next_op(packed, OP_VALUES - OP_VALUES_ALONE + 1, at)
    local unwatched = redis.call('PUBSUB', 'NUMSUB', prefix .. BESIDE_WATCH)[2] == 0
    if unwatched and fresh then
      local state = try('HMGET', state_key, STATE_INCARNATION, STATE_OPENING, STATE_GRACE, STATE_TOKEN)
      local grace, last = state[3], state[4]
      if (state[1] or '') .. '/' .. (state[2] or '') == marker and last and #last == #fresh and last < fresh
        and (grace == '0' or (tonumber(grace) or math.huge) <= ends - brief) then
        if try('HSET', key, owner, '1', FIELD_TOKEN, fresh, hold, who, ops, op) == 4 and try('PEXPIREAT', key, ends) == 1 then
          -- The daemon has predicted the time `ends - brief`. The server's clock must have reached it, and not be far beyond.
          local left = try('PTTL', key)
          if type(left) == 'number' and left <= brief and (brief - left) * PARTS_OF_LEASE <= brief
            and try('HSET', state_key, STATE_TOKEN, fresh) == 0 then
            return true
          end
        end
        try('DEL', key)
      end
    elseif unwatched then
-- #include common_unmoved
      local state = try('HMGET', state_key, STATE_INCARNATION, STATE_OPENING)
      if (state[1] or '') .. '/' .. (state[2] or '') == marker then
        local answer
        local find, match, sub = string.find, string.match, string.sub
-- #include apply_bare
        if answer == ANSWER_RELEASED then return answer end
      end
    end
  end
end
