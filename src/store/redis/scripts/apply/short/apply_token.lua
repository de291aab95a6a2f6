-- SPDX-License-Identifier: Apache-2.0
-- The next fencing token. Statements, not a function (apply.lua says why).
-- Needs: now, last_token (below MAX_TOKEN).
local token = (now - TOKEN_EPOCH) * TOKENS_PER_MILLI
if token <= last_token or token > MAX_TOKEN then token = last_token + 1 end -- no right clock is beyond MAX_TOKEN
