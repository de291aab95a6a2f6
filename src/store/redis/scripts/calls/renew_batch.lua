-- SPDX-License-Identifier: Apache-2.0
-- Renews holds.
-- KEYS: STATE, then the lock of each hold. ARGV: MARKER, RENEW_KNOWN, RENEW_REST (protocol/request_words.h).
-- Replies the time (negated if anybody watches), the time that the daemon expected, and RENEWAL_CELLS cells for each hold that
-- the fast path did not renew. Or it replies ANSWER_NEW_INCARNATION, as apply.lua does.
local calm = require('fast').calm
local clock = require('fast').clock
local fast_renew = require('fast').renew
local ledger = require('ledger')
local renew = require('renew')
local state = require('state')

local keys, packed, next_values = KEYS, ARGV[RENEW_KNOWN], cmsgpack.unpack_limit
local at, expected, expected_now, cautious = next_values(packed, 3, 0)
local now, now_text = clock()
local reply, call, rest = {now, expected_now}, nil, nil
local is_calm, audience = calm(expected, now)
if not is_calm then
  local refusal
  call, refusal = state.open(ARGV[MARKER], cautious, now, now_text)
  if not call then return refusal end
  audience = call.audience
end
if audience then reply[1] = -now end

-- The daemon has computed the fast path's deadlines, so its idea of the server's clock must be right.
local timely = math.abs(now - expected_now) <= CLOCK_TOLERANCE
local in_grace = call and call.grace > call.cautious
local deadline, size -- each is that of the previous hold unless it is given
local entries, cells = NEW_LIST, 0 -- for the ledger, of the fast path's renewals
for i = FIRST_LOCK, #keys do
  local next_at, hold_field, record, its_deadline, its_size = next_values(packed, RENEW_VALUES, at)
  at, deadline, size = next_at, its_deadline or deadline, its_size or size
  if record and timely and fast_renew(keys[i], hold_field, record, size, deadline) then
    entries[cells + 1], entries[cells + 2], cells = LEDGER .. keys[i], deadline, cells + 2
    if in_grace then ledger.restore(call, keys[i]) end
  else
    if cells > 0 then redis.call('HSET', keys[STATE], unpack(entries, 1, cells)) end -- one may be of this key
    cells = 0
    call, rest = call or state.new(keys[STATE], cautious, now, now_text), rest or {cmsgpack.unpack(ARGV[RENEW_REST])}
    if audience then call.audience = audience end
    local from = (i - FIRST_LOCK) * REST_VALUES
    local owner, lease, who, count, token = unpack(rest, from + 1, from + REST_VALUES)
    lease = lease or deadline - expected_now
    local code, a, b, granted, bound, fields = renew.run(call, {key = keys[i], owner = owner, id = hold_field:sub(3),
      who = who or record:match(WHO_PATTERN), lease = lease, key_bound = timely and lease >= LEAST_KNOWN_LEASE,
      count = count, token = token})
    if in_grace and code == ANSWER_RENEWED then ledger.restore(call, keys[i]) end
    local n = #reply
    reply[n + 1], reply[n + 2], reply[n + 3], reply[n + 4] = i - FIRST_LOCK, code, a or 0, b or 0
    reply[n + 5], reply[n + 6], reply[n + 7] = granted or 0, bound or 0, fields or 0
  end
end
if cells > 0 then redis.call('HSET', keys[STATE], unpack(entries, 1, cells)) end
return reply
