-- SPDX-License-Identifier: Apache-2.0
-- The line of a key, and which daemons live (key_layout.h). A daemon that did not claim a key is passed over until it is
-- heard again.
-- Needs: alive, now, common_aliases, common_beside.

-- Calls `visit` with the places at the head of the line, up to the one of which it answers true. A line may have very many:
-- what stands further back is looked at when it has come to the head.
local function walk_line(key, visit)
  for from = 0, 480, 20 do
    local places = call('ZRANGE', beside(BESIDE_LINE, key), from, from + 19)
    for _, place in ipairs(places) do
      if visit(place) then return end
    end
    if #places < 20 then return end
  end
end

local function leave_line(key, places)
  if #places > 0 then call('ZREM', beside(BESIDE_LINE, key), unpack(places)) end
end

-- The daemon whose place is the first whose turn it can be; nil: there is none, or none near the head. Drops those of the
-- dead. Answers also whether nobody at all stands there.
local function first_in_line(key)
  local line, turn, from = beside(BESIDE_LINE, key), {}, 0
  for _ = 1, 10 do
    local places, dead = call('ZRANGE', line, from, from + 99), {}
    for _, place in ipairs(places) do
      local daemon = match(place, DAEMON_OF_PLACE)
      if not turn[daemon] then
        local heard = tonumber(call('HGET', alive, daemon) or 0) or 0
        turn[daemon] = math.abs(heard) + DAEMON_SILENCE <= now and 'dead' or heard > 0 and 'can' or 'over'
      end
      if turn[daemon] == 'can' then
        leave_line(key, dead)
        return daemon
      elseif turn[daemon] == 'dead' then
        dead[#dead + 1] = place
      else
        from = from + 1
      end
    end
    leave_line(key, dead)
    if #places < 100 then return nil, from + #places == 0 end
  end
end
