-- SPDX-License-Identifier: Apache-2.0
-- common_audience for a cluster: there are too many states to write it into each. Whoever watches listens at every server.
-- Needs: call, now, prefix, st.
st[2] = call('PUBSUB', 'NUMSUB', prefix .. BESIDE_WATCH)[2] > 0 and now + 1
