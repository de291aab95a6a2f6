-- SPDX-License-Identifier: Apache-2.0
-- Writes down what a changed view of common_view means.
-- Needs: call, ends, format, now, record, tell.

-- Until when the key is taken, or kept back, if nothing is released.
local function latest(v)
  local last = v.kept
  for _, h in ipairs(v.holds) do last = math.max(last, ends(h)) end
  return v.foreign > 0 and math.max(last, v.foreign_until) or last
end

-- Writes what a changed view means for the key as a whole: the owner's count, the latest deadline,
-- and whether the key is free. What frees memory comes first, so that all of it works when Redis is
-- full. `fields`, if any, are written, too, unless that frees the key. Answers whether it can be granted now; `tell` hears of
-- it where somebody waits.
local function settle(key, v, fields)
  if v.total > 0 then
    for i = 1, #v.dead, 1000 do
      call('HDEL', key, unpack(v.dead, i, math.min(i + 999, #v.dead)))
    end
    local last = latest(v)
    -- Whatever is written, the key may not end with that hold any more.
    for _, h in ipairs(v.holds) do
      if h.with_key then call('HSET', key, FIELD_HOLD .. h.id, record(h)) end
    end
    -- The server's clock goes on meanwhile. A key whose time is over would be gone at once, and made anew, without an end, by
    -- what is written next: so that comes last.
    local soon = last < now + LEAST_EXPIRY
    if last < math.huge then call('PEXPIREAT', key, format(INT, soon and now + LEAST_EXPIRY or last)) end
    call('HSET', key, v.owner, v.total, unpack(fields or {}))
    if v.kept > now then call('HSET', key, FIELD_KEPT, format(INT, v.kept)) end
    if soon then call('PEXPIREAT', key, format(INT, last)) end
    return false
  end
  call('DEL', key)
  if v.kept > now then
    call('HSET', key, FIELD_KEPT, format(INT, v.kept))
    if v.reserved then call('HSET', key, FIELD_RESERVED, v.reserved) end
    call('PEXPIREAT', key, format(INT, v.kept))
  end
  if v.waits then
    v.waits = false
    tell(key, v.kept <= now)
  end
  return v.kept <= now
end
