-- SPDX-License-Identifier: Apache-2.0
-- common_names for a cluster: what lies beside the locks is there for each slot, and has its tag (key_layout.h).
-- Needs: state_key.
local prefix, space, alive = '', string.sub(state_key, -LENGTH_OF_TAG), BESIDE_ALIVE_BARE
if string.sub(state_key, 1, -1 - LENGTH_OF_TAG) ~= BESIDE_STATE_BARE then
  prefix = string.sub(state_key, 1, -1 - LENGTH_OF_STATE - LENGTH_OF_TAG)
  alive = prefix .. BESIDE_ALIVE .. space
else
  alive, space = alive .. space, space .. DEFAULT_SPACE
end
