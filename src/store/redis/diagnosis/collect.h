// SPDX-License-Identifier: Apache-2.0
//
// Collects from one Redis server or sentinel the facts (facts.h) by which `holdfastd` checks its
// store's setup (src/store/diagnosis.h). Nothing here writes to the server.
#pragma once

#include "src/store/diagnosis.h"
#include "src/store/redis/diagnosis/facts.h"
#include "src/store/redis/diagnosis/probe_connection.h"
#include "src/store/redis/net/redis_url.h"

namespace holdfast::redis {

// "host:port", or the socket's path.
std::string AddressText(const RedisUrl& url);

// A command whose reply has "name:value" lines, such as INFO.
absl::StatusOr<Fields> AskForFields(ProbeConnection& connection,
                                    const std::vector<std::string>& command);

// In a cluster, `server.node` is the node's id and `first_slot` the first slot that it serves.
ServerFacts CollectServer(const RedisUrl& server, int first_slot, const DiagnosisSettings& settings,
                          const ProbeTimer& timer);

// Sets `primary` if the sentinel names one.
SentinelFacts CollectSentinel(const RedisUrl& sentinel, const ProbeTimer& timer,
                              RedisAddress* primary);

}  // namespace holdfast::redis
