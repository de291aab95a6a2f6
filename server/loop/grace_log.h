// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "absl/container/flat_hash_set.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Logs a store's grace periods. A store reports a period again whenever its estimate of the end
// changes, so only a new reason or a clearly later end gets another warning.
class GraceLog {
 public:
  // `remaining` is zero when the period has ended.
  void Report(absl::Duration remaining, const std::string& reason, const std::string& store,
              BootTime now);

 private:
  // Of the current period's warnings:
  absl::flat_hash_set<std::string> reasons_;
  BootTime end_;
};

}  // namespace holdfast::server
