// SPDX-License-Identifier: Apache-2.0
//
// Classifies etcd's responses, above all by whether the request may have been applied. Pure
// functions.
#pragma once

#include <grpcpp/support/status.h>

#include <string>

#include "src/base/store_types.h"

namespace holdfast::etcd {

enum class Verdict {
  kDone,
  kUnknown,       // the request may have been applied, or may still be
  kTokenRefused,  // not applied; retry after a new login
  kLeaseGone,     // not applied; the lease no longer exists
  kRefused,       // not applied
};

Verdict VerdictOn(const grpc::Status& status);

// Converts an error, keeping etcd's message. `maybe_applied` is set for kUnknown.
StoreFailure FailureOf(const grpc::Status& status);

// Says why a connection is unusable and what to do, for the log and for waiting clients. `server`
// is as in "h1:2379".
std::string WhyNoConnection(const grpc::Status& status, const std::string& server);

}  // namespace holdfast::etcd
