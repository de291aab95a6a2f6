// SPDX-License-Identifier: Apache-2.0
//
// Turns the responses of ZooKeeper's servers into findings for `holdfast doctor`.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "src/store/diagnosis.h"

namespace holdfast::zookeeper {

// The responses of one server to the four-letter words of these names.
struct ServerFacts {
  std::string address;
  absl::StatusOr<std::string> srvr;
  absl::StatusOr<std::string> conf;

  // Whether it serves requests, or does not say.
  bool may_serve() const;
};

// Pure functions.
void JudgeEnsemble(absl::Span<const ServerFacts> servers, Findings* findings);
// `offset` is the result of ReadClockNode.
void JudgeClockNode(const absl::StatusOr<absl::Duration>& offset, Findings* findings);

}  // namespace holdfast::zookeeper
