-- SPDX-License-Identifier: Apache-2.0
-- What an empty prefix means for the names of what lies beside the locks (key_layout.h, common_beside).
-- Needs: state_key.
local prefix, space, alive = '', DEFAULT_SPACE, BESIDE_ALIVE_BARE
if state_key ~= BESIDE_STATE_BARE then
  prefix, space = string.sub(state_key, 1, -1 - LENGTH_OF_STATE), ''
  alive = prefix .. BESIDE_ALIVE
end
