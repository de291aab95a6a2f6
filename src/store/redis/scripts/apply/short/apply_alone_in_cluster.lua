-- SPDX-License-Identifier: Apache-2.0
-- apply_alone for a cluster, where no state says that somebody watches: all requests go the same way.
local minds_calm = false
