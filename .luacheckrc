-- SPDX-License-Identifier: Apache-2.0
-- For the Redis scripts (src/store/redis/scripts).
std = "lua51"
max_line_length = 130
read_globals = {"redis", "cmsgpack"}
-- Names in capitals are KEYS, ARGV, and constants that the daemon fills in. The build refuses an undefined one.
ignore = {"113/[A-Z][A-Z0-9_]+"}
