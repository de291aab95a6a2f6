// SPDX-License-Identifier: Apache-2.0
//
// ZooKeeper's plain-text status commands, for `holdfast doctor`.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "src/store/diagnosis.h"
#include "src/store/zookeeper/zookeeper_url.h"

namespace holdfast::zookeeper {

// Sends a command such as "srvr" and blocks for the response. PERMISSION_DENIED if the command is
// not in the server's whitelist, UNAVAILABLE if the server does not answer.
absl::StatusOr<std::string> SendFourLetterWord(const ServerAddress& server, const std::string& word,
                                               const ProbeTimer& timer);

}  // namespace holdfast::zookeeper
