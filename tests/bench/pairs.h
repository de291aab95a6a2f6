// SPDX-License-Identifier: Apache-2.0
//
// The load of one session: acquire and release over and over.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace holdfast::bench {

struct PairsResult {
  double per_second = 0;
  double count = 0;
  std::vector<double> micros;  // of each pair, from sending the acquire to the release's answer
};

// Keeps `in_flight` pairs going on one stream for `span`, each on a new key and with a wait.
absl::StatusOr<PairsResult> StreamPairs(const std::string& address, int in_flight,
                                        absl::Duration span);

}  // namespace holdfast::bench
