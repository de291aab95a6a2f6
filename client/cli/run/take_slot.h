// SPDX-License-Identifier: Apache-2.0
//
// Gives a run one of N numbered slots. It takes a permit of the key, and then the first free mutex
// KEY/i. The mutex alone excludes other jobs from the slot, and has its fencing token. The permit
// provides the wait queue, and means that some slot is free or about to be.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "client/cli/common/several.h"
#include "client/cli/run/nesting.h"
#include "client/lib/session.h"
#include "src/base/clock.h"

namespace holdfast::cli {

// `permit` is the grant of `request`. The result has the slot's grant and then the permit's. If no
// slot is free by `limit`, or after an error, the permit is undone.
absl::StatusOr<Taken> TakeSlot(const Environment& environment, client::Session& session,
                               const v1::AcquireRequest& request, const v1::Grant& permit,
                               BootTime limit);

// The number in the key of a slot's grant.
std::string SlotNumberOf(const v1::Grant& slot);

}  // namespace holdfast::cli
