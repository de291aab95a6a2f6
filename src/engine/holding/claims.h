// SPDX-License-Identifier: Apache-2.0
//
// What a caller is told whose hold is not, or not any more, what he says.
#pragma once

#include "absl/status/status.h"
#include "src/base/names.h"
#include "src/base/store_types.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {

// By another owner, or under another hold_id.
absl::Status NotOwner();
absl::Status HoldIsOver();
absl::Status StatusOf(const HoldGone& gone);
// OK: `hold` is the one that the command names. Null, a bare lease: the store has to say.
absl::Status CheckClaim(const Hold* hold, const KeyName& name, absl::string_view owner);

}  // namespace holdfast::engine
