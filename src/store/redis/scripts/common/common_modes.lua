-- SPDX-License-Identifier: Apache-2.0
-- What a mode means: the same table as in src/base/lock_modes.h, by the letter that a request's flags and FIELD_MODE
-- have. Without a letter a lock is EXCLUSIVE.
local modes = {
  [''] = {number = MODE_EXCLUSIVE, alone = true, reenters_exclusive = true},
  [MARK_SHARED] = {number = MODE_SHARED, reenters_exclusive = true},
  [MARK_PERMIT] = {number = MODE_PERMIT, limited = true},
}
