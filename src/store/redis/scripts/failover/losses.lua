-- SPDX-License-Identifier: Apache-2.0
-- How often the server was told to forget data, by its own statistics, as a text to compare.
return function()
  local stats, text = redis.pcall('INFO', 'commandstats'), ''
  if type(stats) ~= 'string' then return 'unknown' end
  for _, command in ipairs({'flushall', 'flushdb', 'swapdb', 'debug', 'config|resetstat'}) do
    text = text .. (string.match(stats, 'cmdstat_' .. command .. ':calls=(%d+)') or '0') .. ' '
  end
  -- Appended only once used, so that the text equals that of earlier releases.
  for _, command in ipairs({'cluster|flushslot', 'sflush'}) do
    text = text .. (string.match(stats, 'cmdstat_' .. command .. ':calls=([1-9]%d*,)') or '')
  end
  return text
end
