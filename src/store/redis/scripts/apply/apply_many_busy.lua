-- SPDX-License-Identifier: Apache-2.0
-- Refuses an acquire of a key that several may have. Statements, not a function (apply.lua says why).
-- Needs: call, flag, format, key, now, row_busy, sub, try, v (what the key has), wanted (what is asked for), common_holders,
-- common_many, common_many_settle, common_record.
-- #include common_crowd_some
if #v.dead > 0 then settle_many(key, v) end
if flag(FLAG_WILL_WAIT) and not flag(FLAG_ONLY_REENTRY) then
  if not v.waits then try('HSET', key, FIELD_WAITS, 1) end
  if wanted.mode.alone then try('HSET', key, FIELD_WRITER, format(INT, now + WRITER_PATIENCE)) end
end
local first, last = times_many(v)
local free_at = v.mode.limited and wanted.mode == v.mode and first or last
local shown = v.others and some_of_crowd(key, v.index, MAX_HOLDERS, call('ZCOUNT', v.index, '-inf', v.at)) or v
do return row_busy(free_at - now, holders(shown, MAX_HOLDERS), v.mode.number, '') end
