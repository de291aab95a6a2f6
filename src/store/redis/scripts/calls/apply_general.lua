-- SPDX-License-Identifier: Apache-2.0
-- apply.lua for requests that fast.lua cannot serve.
local calm = require('fast').calm
local clock = require('fast').clock
local general = require('general')

local _, expected = cmsgpack.unpack_limit(ARGV[APPLY_REQUESTS], 1, AFTER_OFFSET)
local now, now_text = clock()
local is_calm, audience = calm(expected, now)
return general.run_all(is_calm, audience, now, now_text)
