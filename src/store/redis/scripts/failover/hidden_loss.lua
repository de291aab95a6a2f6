-- SPDX-License-Identifier: Apache-2.0
-- The rule for a server that hides its run id or its replication id, so that no marker shows its restarts and failovers.
-- open.lua applies it to a standalone primary, and meet.lua to a node of a cluster.

-- Returns why the server may have lost data, or nil. It keeps the number of replicas in KEYS[STATE].
--   unchanged_for              ms since the last loss that the data knows of
--   lacks_grant                whether the data's last token is below one that this daemon was granted
--   same_for, replicas, lag    Handshake::Evidence, as text
return function(unchanged_for, lacks_grant, same_for, replicas, lag)
  if same_for == '' then return nil end
  local reported, before = tonumber(replicas), tonumber(redis.call('HGET', KEYS[STATE], STATE_REPLICAS) or 0) or 0
  if reported then
    redis.call('HDEL', KEYS[STATE], '') -- as in registry.lua
    redis.call('HSET', KEYS[STATE], STATE_REPLICAS, replicas)
  end
  if unchanged_for > tonumber(same_for) then return 'the server may have restarted' end
  if lacks_grant then return 'the server has lost a grant' end
  if reported and (lag == YES or reported < before) then return 'a replica that has missed writes may have been promoted' end
end
