-- SPDX-License-Identifier: Apache-2.0
-- common_newinc for a cluster: slots come and go with their markers, so the daemon has to open this one again (open_slot),
-- which knows whether something was lost. Until then nothing is granted.
-- Needs: now.
do return {ANSWER_NEW_INCARNATION, now, 0} end
