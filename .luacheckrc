-- SPDX-License-Identifier: Apache-2.0
-- For the Redis scripts (src/store/redis/scripts).
std = "lua51"
max_line_length = 130
read_globals = {"redis", "cmsgpack"}
-- Names in capitals are KEYS, ARGV, and constants that the daemon fills in. It refuses one that it does not know.
ignore = {"113/[A-Z][A-Z0-9_]+"}
