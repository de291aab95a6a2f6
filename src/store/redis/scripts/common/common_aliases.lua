-- SPDX-License-Identifier: Apache-2.0
-- A local name costs less than one that is looked up each time.
local call, try, format, find, match, sub = redis.call, redis.pcall, string.format, string.find, string.match, string.sub
