// SPDX-License-Identifier: Apache-2.0
//
// Acquires inside other runs.
//
// A key that an outer run holds is acquired as that run's owner, but only while its hold exists in
// the store. That is checked before and after the acquire: leftover processes keep the environment,
// and would otherwise all enter together under an owner that is long gone.
//
// An outer permit is lent to one nested run at a time. The store counts the owner's acquires, so a
// run that finds more of them than it has outer runs knows that another has the loan. It then waits
// for a permit of its own or for the loan, whichever comes first.
#pragma once

#include "absl/status/statusor.h"
#include "client/cli/common/options.h"
#include "client/cli/common/several.h"
#include "client/cli/run/nesting.h"
#include "client/lib/session.h"
#include "client/lib/unary_calls.h"

namespace holdfast::cli {

// Waits until `limit`. `environment` names the outer runs, if there are any. The owner of `request`
// is used if it re-enters nothing.
absl::StatusOr<Taken> TakeInside(const Environment& environment, client::UnaryCalls& calls,
                                 client::Session& session, v1::AcquireRequest request,
                                 const LockOptions& options, BootTime limit);

}  // namespace holdfast::cli
