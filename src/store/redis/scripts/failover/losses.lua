-- SPDX-License-Identifier: Apache-2.0
-- How often the server was told to forget data, by its own statistics, as a text to compare.
-- A second CONFIG RESETSTAT can restore that text. So it also returns whether the server has counted fewer INFO calls than
-- `least_info_calls`, which only a reset explains, and that count.
return function(least_info_calls)
  local stats, text = redis.pcall('INFO', 'commandstats'), ''
  if type(stats) ~= 'string' then return 'unknown', false, 0 end
  -- A plain search costs a fraction of an unanchored pattern.
  local function calls(command, pattern)
    local _, last = string.find(stats, 'cmdstat_' .. command .. ':calls=', 1, true)
    return last and string.match(stats, pattern, last + 1)
  end
  for _, command in ipairs({'flushall', 'flushdb', 'swapdb', 'debug', 'config|resetstat'}) do
    text = text .. (calls(command, '^%d+') or '0') .. ' '
  end
  -- Appended only once used, so that the text equals that of earlier releases.
  for _, command in ipairs({'cluster|flushslot', 'sflush'}) do
    text = text .. (calls(command, '^[1-9]%d*,') or '')
  end
  local info_calls = tonumber(calls('info', '^%d+') or 0)
  return text, info_calls < tonumber(least_info_calls or 0), info_calls
end
