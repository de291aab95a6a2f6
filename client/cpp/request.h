// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "holdfast/options.h"
#include "holdfast/v1/requests.pb.h"

namespace holdfast::client {

// The request without its wait. Rejects what would break the shared stream; the daemon validates
// the rest.
absl::StatusOr<v1::AcquireAllRequest> MakeRequest(const ClientOptions& client,
                                                  const std::vector<std::string>& keys,
                                                  const LockOptions& options);

// The options of a candidate in an election.
LockOptions Candidacy(std::string value, std::stop_token stop);

// A plain acquire is cheaper than a set of one key, and keeps its queue position on a resume.
v1::AcquireRequest SingleKeyRequest(const v1::AcquireAllRequest& all);

}  // namespace holdfast::client
