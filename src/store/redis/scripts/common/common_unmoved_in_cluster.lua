-- SPDX-License-Identifier: Apache-2.0
-- common_unmoved for a cluster: while a slot is being moved, what the script touches beyond its KEYS may be at the other
-- server. This fails then, before anything was done, because the key that it asks for is at neither.
-- Needs: state_key.
redis.call('EXISTS', state_key .. '?')
