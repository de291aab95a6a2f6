-- SPDX-License-Identifier: Apache-2.0
-- Finds who watches a key, in at most three commands. Daemons register watches by subscribing to the channels that
-- protocol/watch_channels.h describes, so a registration ends with its connection.

-- Appends to `found` those of `channels` that have a subscriber.
local function add_subscribed(found, channels)
  local counts = redis.call('PUBSUB', 'NUMSUB', unpack(channels))
  for i = 1, #channels do
    if counts[2 * i] > 0 then found[#found + 1] = channels[i] end
  end
  return found
end

-- Appends the channels of the watched prefixes of `name` that have at least `shortest` bytes.
local function add_prefixes(found, base, name, shortest)
  local blocks, prefixes = {}, {}
  for length = shortest, #name, WATCH_BLOCK_BYTES do blocks[#blocks + 1] = base .. WATCH_BLOCK .. name:sub(1, length) end
  for _, block in ipairs(add_subscribed({}, blocks)) do
    local from = #block - #base - #WATCH_BLOCK
    for length = from, math.min(from + WATCH_BLOCK_BYTES - 1, #name) do
      prefixes[#prefixes + 1] = base .. WATCH_PREFIX .. name:sub(1, length)
    end
  end
  if #prefixes > 0 then add_subscribed(found, prefixes) end
end

-- Returns the channels for the events of a lock, shortest first, or false if nobody watches it.
-- `watched_until` is STATE_WATCHED_UNTIL, which a cluster does not have.
local function find(state_key, key, watched_until)
  local prefix = state_key:match(PREFIX_PATTERN) or ''
  local base, name = prefix .. CHANNEL_WATCH, prefix == '' and DEFAULT_SPACE .. key or key:sub(#prefix + 1)
  if watched_until and watched_until:sub(1, 1) ~= WATCH_COUNTED then return {base} end
  local colon = name:find(':', 1, true)
  local namespace = base .. WATCH_PREFIX .. name:sub(1, colon)
  local _, all, _, selective, _, of_namespace, _, of_initial = unpack(
    redis.pcall('PUBSUB', 'NUMSUB', base, base .. WATCH_SELECTIVE, namespace, base .. WATCH_INITIAL .. name:sub(1, colon + 1)))
  if not all or all > selective then return {base} end
  local found = {of_namespace > 0 and namespace or nil}
  if of_initial > 0 then add_prefixes(found, base, name, colon + 1) end
  return #found > 0 and found
end

-- find(), remembered in `audience` (state.lua) for the latest key. It sets audience.concerned if the key is watched.
local function of(audience, key)
  if audience.key ~= key then
    audience.key, audience.channels = key, find(KEYS[STATE], key, audience.ends)
    if audience.channels then audience.concerned = true end
  end
  return audience.channels
end

return {find = find, of = of}
