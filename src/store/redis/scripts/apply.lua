-- SPDX-License-Identifier: Apache-2.0
-- Acquires and releases, one after the other, in one step of the server. (The words in capitals: request_words.h and
-- answer_words.h.)
-- KEYS: STATE, then from FIRST_LOCK on the lock of each.
-- ARGV: APPLY_OPS, which has OP_VALUES values (op_value) of each operation, some of which may be nil. In front of all is what
-- STATE_CALM should be. Behind the first operation come the marker and the daemon's life, which the most frequent calls do without.
-- Answers ANSWER_DONE (ANSWER_DONE_AND_WATCHED), now, then for each a number or a row that begins with a code; or
-- ANSWER_NEW_INCARNATION, now, grace ms. To one request alone it may be just that number, or 1 for a grant as it was expected, and
-- `now` may be 0.
--
-- What the server refuses is a row of that request alone, ANSWER_REFUSED; the
-- others are carried out. So an error of the whole call comes before anything was done, but for that of the token.
--
-- Making a function costs more than most of what is done here, and so does each name from outside that it uses. So the
-- common cases stand in line, and the rest is made, also in line, when the first one needs it. What both need are includes
-- of statements.
local short = true -- tests/differential compares the short paths with the long ones
local few = 24 -- fields of a lock that is read whole at once
local try, next_op = redis.pcall, cmsgpack.unpack_limit
local keys, packed = KEYS, ARGV[APPLY_OPS]
local state_key, key, fields = keys[STATE], keys[FIRST_LOCK], nil
local at, calm, owner, hold, ops, who, op, brief, ends, fresh = next_op(packed, 1 + OP_VALUES_ALONE, 0)
-- #include apply_alone
-- As common_aliases.
local call, format, find, match, sub, type, tonumber = redis.call, string.format, string.find, string.match, string.sub, type, tonumber
local kind, flags, note
at, kind, flags, note, ARGV[MARKER], ARGV[APPLY_LIFE] = next_op(packed, OP_VALUES - OP_VALUES_ALONE + 2, at)
-- #include common_unmoved
local time = call('TIME')
local now_text = time[1] .. sub('00000' .. time[2], -6, -4)
local now = now_text + 0
local st = minds_calm and call('HMGET', state_key, STATE_CALM, STATE_TOKEN)
if st and st[1] == calm then
  st = {false, false, '0', st[2]}
else
  st = call('HMGET', state_key, STATE_INCARNATION, STATE_WATCHED_UNTIL, STATE_GRACE, STATE_TOKEN, STATE_OPENING)
  if (st[1] or '') .. '/' .. (st[5] or '') ~= ARGV[MARKER] then
-- #include common_newinc
  end
end
local grace, last_token = st[3] == '0' and 0 or tonumber(st[3] or 0), tonumber(st[4] or 0)
if not (grace and last_token and grace >= 0 and last_token >= 0 and last_token <= MAX_TOKEN) then
  return {err = 'HOLDFAST the numbers in ' .. state_key .. ' are none'}
end
local in_grace = grace > now
local token_before = last_token
local answers = {ANSWER_DONE, now, 0}
-- #include common_names
-- #include common_audience
local watched, send
if st[2] and (tonumber(st[2]) or 0) > now then
  (function()
-- #include common_watch
    watched, send, answers[ROW_CODE] = note_change, send_news, ANSWER_DONE_AND_WATCHED
  end)()
end
-- Whose waiters are to be told that it was released. A waiter's attempt that follows the release takes
-- the key before anybody else could: then it is owed, until the attempt fails.
-- `gone`: it is known to have nothing left.
local told, owed, gone
local general -- apply_general.lua
local nothing, head, deadline, expires, delay, text, spelt = {}, '1\31' .. now_text, nil, nil, nil, nil, nil
for i = FIRST_LOCK, #keys do
  local answer, all, crowd, doubted, queued
  if i > FIRST_LOCK then
    key, fields = keys[i], nil
    at, owner, hold, ops, who, op, brief, ends, fresh, kind, flags, note = next_op(packed, OP_VALUES, at)
  end
  fields = owed == key and gone == key and 0 or fields or try('HLEN', key)
  if not short or kind == KIND_PASS_ON then
    answer = nil
  elseif kind == KIND_ACQUIRE then
    if brief == 0 or in_grace or last_token >= MAX_TOKEN then
      answer = nil
    elseif fields == 0 and brief > 0 then
      local waits = flags ~= '' and (flags == SHORT_WAIT_OTHERS or flags == SHORT_ENTER_OTHERS) or owed == key
-- #include apply_token
      text, spelt = format(INT, token), token
      if now + brief ~= deadline then
        deadline = now + brief
        expires = format(INT, deadline)
      end
-- #include apply_since
      local written, till = head .. who, expires
-- #include apply_fresh
      if not answer then
        last_token = token
        answer, owed = token, nil
        if waits then
          local first = try('ZRANGE', prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1), '0', '0')[1]
          if first and sub(first, 1, #ARGV[APPLY_LIFE] + 1) ~= ARGV[APPLY_LIFE] .. '\31' then
            -- Whose turn it is not, because he is dead or did not claim a key, the longer way finds out.
            doubted = (tonumber(try('HGET', alive, match(first, DAEMON_OF_PLACE))) or 0) + DAEMON_SILENCE <= now
            if not doubted then answer = {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, token} end
          end
        end
      end
    elseif type(fields) ~= 'number' or owed == key then
      answer = nil
    elseif brief < 0 and find(flags, FLAGS_OF_SEVERAL) then
      if fields <= PLAIN_FIELDS then
        all = fields == 0 and nothing or try('HGETALL', key)
-- #include apply_join
      end
    elseif fields >= 3 and fields <= 6 then
      all = try('HGETALL', key)
      if all[4] == ARGV[APPLY_LIFE] and all[3] == FIELD_RESERVED then
        if brief < 0 and fields == 3 and all[1] == FIELD_KEPT and (tonumber(all[2]) or 0) > now and find(flags, FLAG_LEAVES, 1, true) then
-- #include apply_claim
        end
      else
-- #include apply_busy
      end
      if not answer and fields > 3 and brief > 0 then
-- #include apply_reenter
      end
    end
  elseif fields == 0 then
    answer = ANSWER_HOLD_GONE
  elseif type(fields) == 'number' and fields <= PLAIN_FIELDS then
    if fields == 4 and not watched then
-- #include apply_bare
    end
    if not answer then
      all = try('HGETALL', key)
      local n = #all
-- #include common_alone
      if alone and all[2] == '1' and all[7] == ops then
        local record, known = all[6], all[8]
-- #include apply_whole
        if waited and answer == ANSWER_RELEASED then
          told, gone = key, key
          if brief == 0 and (watched or in_grace) then
            queued = try('EXISTS', prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)) ~= 0
          elseif brief == 0 then
-- #include apply_reserve
          end
        end
      else
        if kind == KIND_RELEASE_ONE and fields <= 6 then
-- #include apply_unnest
        end
        if not answer then
-- #include apply_leave
          queued = told and brief == 0 and try('EXISTS', prefix .. BESIDE_LINE .. space .. sub(key, #prefix + 1)) ~= 0
        end
      end
    end
  end
  if watched or told or owed or doubted or not answer then
    if (doubted or queued or not answer) and not general then
      (function()
-- #include apply_general
        general = complete_step
      end)()
      general = general({now = now, now_text = now_text, grace = grace, prefix = prefix, space = space, alive = alive, few = few,
        watched = watched})
    end
    if doubted then
      local ok, first = pcall(general.queue().first, key)
      if ok and first and first ~= ARGV[APPLY_LIFE] then answer = {ANSWER_FRESHLY_GRANTED_BESIDE_OTHERS, answer} end
    elseif not answer then
-- #include apply_since
      local wide = short and type(fields) == 'number' and fields > few
      if wide and in_grace and kind == KIND_ACQUIRE and not find(flags, FLAGS_IN_GRACE) then
        wide, fields = false, watched and fields or 0 -- it is answered whatever is there
      end
      all = (wide or fields == 0) and nothing or all or try('HGETALL', key)
      general.last_token, general.owed, general.gone, general.told = last_token, owed, gone, nil
      answer, crowd, all = general.carry(key, {kind, owner, hold, ops, who, op, flags, note, brief}, all, wide)
      last_token, owed, gone, told = general.last_token, general.owed, general.gone, general.told
    end
    if watched then
      local id = sub(hold, #FIELD_HOLD + 1)
      if crowd then crowd.seen[#crowd.seen + 1] = id end
      local after = crowd and crowd.look_again(key, crowd)
      pcall(watched, key, crowd and crowd.before or all or nothing, kind, id,
        kind == KIND_ACQUIRE and find(flags, FLAG_UNTOLD, 1, true) and id, after, crowd and crowd.others > 0)
    end
    if owed == key and kind == KIND_ACQUIRE then told, owed = key, nil end
    if told then
      local released = kind ~= KIND_PASS_ON and (answer == ANSWER_RELEASED or type(answer) == 'table' and answer[ROW_CODE] == ANSWER_RELEASED)
      if released and brief == 1 then
        owed = told
      else
        local name = space .. sub(told, #prefix + 1)
        -- Where the rest was not needed, there is no line, or the server refused the acquire.
        local handed = queued or general and try('EXISTS', prefix .. BESIDE_LINE .. name) ~= 0
        if handed then
          local ok, row = pcall(general.queue().hand_on, general, told, answer)
          if ok then answer = row end
          handed = ok
        end
        if not handed then try(WAKE, prefix .. BESIDE_FREE .. name, '') end -- or else the waiters' own clocks have to do
      end
      told = nil
    end
  end
  answers[i + 1] = answer
end
if last_token ~= token_before then
  if in_grace or watched or not minds_calm then calm = '' end
  call('HSET', state_key, STATE_TOKEN, last_token == spelt and text or format(INT, last_token), STATE_CALM, calm)
end
if send then pcall(send) end
return answers
