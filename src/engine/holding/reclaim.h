// SPDX-License-Identifier: Apache-2.0
//
// Holds that the store may have forgotten (StoreEvent::kForgot), though nobody else was granted
// their keys since: who has one still has it. It is put back into the store with its next renewal,
// or as if it stood there where it is released first.
#pragma once

#include <string>

#include "src/base/store_types.h"
#include "src/engine/records/hold.h"
#include "src/engine/records/key.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

// Whether an answer that the store does not have it says nothing of its end: no answer has shown it
// in the store's present life. Of a set that is not complete nobody has relied on it.
bool MayBeForgotten(const Hold& hold, const Turn& turn);

// Whether the store may have the hold without its latest ops (recent_ops.h). A renewal would
// restore only the count, so a reclaim has to come first.
bool MayLackOps(const Hold& hold, const Turn& turn);

// Whether the owner has the key by a hold that the store's present life has shown.
bool HoldsForSure(const Key& key, absl::string_view owner, const Turn& turn);

// The next renewal of a hold. After a loss of data it also restores the deadline and the count.
RenewOp Renewing(const Hold& hold, const Turn& turn);

// What puts it back, as far as it is not on its way to its end.
AcquireOp Reclaiming(const Hold& hold, const Turn& turn);

}  // namespace holdfast::engine
