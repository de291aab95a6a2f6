-- SPDX-License-Identifier: Apache-2.0
-- Moves the deadlines of holds on, some keys a call.
-- KEYS: STATE, then from FIRST_LOCK on the lock of each.
-- ARGV: MARKER, RENEW_OPS, RENEW_REST, RENEW_FROM. Of each lock RENEW_OPS has RENEW_VALUES values (renew_value), some of which
-- are nil, and RENEW_REST, which is read where those do not do, REST_VALUES (renew_rest). The lease comes after
-- RENEW_ONE_OF_SEVERAL: of a hold that is probably one of several, or, with RENEW_AGREED, that several servers keep.
-- Answers now (negative where somebody watches), RENEW_FROM, and RENEWAL_CELLS cells for each lock (renewal_cell) but for
-- those that had all been as the daemon knew it. Or ANSWER_NEW_INCARNATION, now, grace ms.
local short = true -- tests/differential compares the short paths with the long ones
local few = 24 -- fields of a lock that is read whole at once
-- #include common_aliases
-- #include renew_any
local keys, next_op = KEYS, cmsgpack.unpack_limit
local state_key = keys[STATE]
-- #include common_unmoved
local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local st = call('HMGET', state_key, STATE_INCARNATION, STATE_WATCHED_UNTIL, STATE_OPENING)
if (st[1] or '') .. '/' .. (st[3] or '') ~= ARGV[MARKER] then
-- #include common_newinc
end
-- #include common_names
-- #include common_audience
local packed, from, more = ARGV[RENEW_OPS], tonumber(ARGV[RENEW_FROM]), nil
local answers = {now, from}
local watched, send
if st[2] and (tonumber(st[2]) or 0) > now then
-- #include common_watch
  watched, send, answers[1] = note_change, send_news, -now
end
local renew_key -- whatever the lock has; it is made when the first one needs it (apply.lua says why)
local timely = short and math.abs(now - from) <= CLOCK_TOLERANCE
local at, till, fields = 0, nil, nil -- where the next lock's values begin in `packed`; those of before hold where it has none
for i = FIRST_LOCK, #keys do
  local key = keys[i]
  local next_at, field, known, new_till, new_fields = next_op(packed, RENEW_VALUES, at)
  at, till, fields = next_at, new_till or till, new_fields or fields
  -- The record says whose hold it is, that it ends with its key, and that nobody has changed it. The number of fields shows
  -- whether the owner is missing.
  if not (known and timely and try('HGET', key, field) == known and try('HLEN', key) == fields
    and try('PEXPIREAT', key, till, 'GT') == 1) then
    more = more or {cmsgpack.unpack(ARGV[RENEW_REST])}
    local n, place, got, done = #answers, (i - FIRST_LOCK) * REST_VALUES, nil, nil
    local owner, lease, who = more[place + REST_OWNER], more[place + REST_LEASE], more[place + REST_WHO]
    if known then
      lease, who = format(INT, till - from), match(known, WHO_OF_RECORD_PATTERN)
    end
    if short and string.byte(lease) ~= RENEW_ONE_OF_SEVERAL then
      got = try('HMGET', key, field, owner, FIELD_TOKEN, FIELD_DELAY, FIELD_KEPT)
      if got[1] and got[2] and got[3] and not got[4] and not got[5] and #got[3] <= 15 and find(got[3], '^[1-9]%d*$') then
        local first, count, granted, length, max_hold, tail = match(got[1], RENEWABLE_PATTERN)
        -- Where that is all that the owner has, its end is the key's; else the key's expiry knows of the others.
        local alone, with_key = count == got[2], count and string.byte(length) == ENDS_WITH_KEY
        local expiry = alone and not with_key and now or 0
        if count and expiry == 0 and #got[2] <= 9 and (tonumber(got[2]) or 0) >= tonumber(count) then expiry = now + redis.call('PTTL', key) end
        if expiry >= now and #granted <= 15 and #length <= 15 and #max_hold <= 15 and tail == '\0310\031' .. who
          and granted + length > now then
          local before, deadline, max_hold_end = granted + length, now + lease, max_hold ~= '0' and granted + max_hold or 0
          if with_key and expiry < before then before = expiry end
-- #include common_cut
          if deadline < before then deadline = before end
          -- The next renewals need not write the record of one that ends with its key.
          local last, mark, written = deadline, '', false
          if alone and count == '1' and timely then
            last, mark, written = now + lease * LEASES_AHEAD, string.char(ENDS_WITH_KEY), with_key and granted + length >= deadline
            if max_hold_end > 0 and last > max_hold_end then last = max_hold_end end
            if written then last = granted + length elseif last < deadline then last = deadline end
          end
          done = (expiry >= deadline or try('PEXPIREAT', key, format(INT, deadline)) == 1) and (written
            or try('HSET', key, field, first .. mark .. format(INT, last - granted) .. '\31' .. max_hold .. tail) == 0)
          if done then
            answers[n + 1], answers[n + 2], answers[n + 3] = i - FIRST_LOCK, ANSWER_RENEWED, deadline - now
            answers[n + 4] = max_hold_end > 0 and max_hold_end - now or -1
            answers[n + 5], answers[n + 6], answers[n + 7] = 0, 0, 0
            if mark ~= '' then answers[n + 5], answers[n + 6], answers[n + 7] = granted + 0, last - granted, call('HLEN', key) end
          end
        end
      end
    end
    if not done then
      if not renew_key then
        renew_key = general_renewal({now = now, prefix = prefix, space = space, few = few, short = short, watched = watched,
          answers = answers})
      end
      renew_key(i - FIRST_LOCK, key, owner, sub(field, #FIELD_HOLD + 1), who, lease, got)
    end
  end
end
if send then pcall(send) end
return answers
