-- SPDX-License-Identifier: Apache-2.0
-- How often the server was told to forget data, by its own statistics, as a text to compare.
return function()
  local stats, text = redis.pcall('INFO', 'commandstats'), ''
  if type(stats) ~= 'string' then return 'unknown' end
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
  return text
end
