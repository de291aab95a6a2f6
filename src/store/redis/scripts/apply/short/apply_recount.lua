-- SPDX-License-Identifier: Apache-2.0
-- Writes the new count of the hold that apply_nested has read. Statements, not a function (apply.lua says why).
-- Needs: field, format, granted, key, known_ops, length, match, max_hold, ops_field, owner, sub, tail, this_op (with its byte 31), times
-- (the count), try. `recounted` is false if the server refuses.
local second_op = match(known_ops, FULL_OPS_PATTERN)
if second_op then known_ops = sub(known_ops, second_op) end
local spelled = format(INT, times)
local written = spelled .. '\31' .. granted .. '\31' .. length .. '\31' .. max_hold .. '\0310\031' .. tail
local recounted = try('HSET', key, owner, spelled, field, written, ops_field, known_ops .. this_op) == 0
