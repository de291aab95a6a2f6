// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "absl/time/time.h"
#include "src/base/names.h"

namespace holdfast::server {

// What the store says of a job that --monitor-job names.
struct JobStatus {
  KeyName name;
  absl::Time last_success = absl::UnixEpoch();  // the epoch: none is recorded
  absl::Time deadline;                          // for its next success
};

}  // namespace holdfast::server
