-- SPDX-License-Identifier: Apache-2.0
-- The holds of a key that many have, some at a time.
-- Needs: call, match, common_crowd_some.

-- Those of a view's key that live and end after the one at which an earlier look has stopped (`after`; '': none has). Answers
-- also where this one has, or nil: that was all.
local function next_of_crowd(key, v, max, after)
  local from, score, id = call('ZCOUNT', v.index, '-inf', v.at), match(after, '^(%d+) (.*)$')
  if id then
    local stands = call('ZSCORE', v.index, FIELD_HOLD .. id) == score
    from = math.max(from, stands and call('ZRANK', v.index, FIELD_HOLD .. id) + 1
      or call('ZCOUNT', v.index, '-inf', '(' .. score))
  end
  local some = some_of_crowd(key, v.index, max, from)
  local last = some.holds[#some.holds]
  local more = last and from + max < call('ZCARD', v.index)
  return some, more and string.format(INT, last.deadline) .. ' ' .. last.id or nil
end
