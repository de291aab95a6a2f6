// SPDX-License-Identifier: Apache-2.0
//
// Chooses which thread reads gRPC's connections. By default, a current gRPC reads on a thread pool
// and then wakes the thread that waits for the message. Reading on the waiting thread saves that
// wake-up for each message, and is what Debian's gRPC always does.
#pragma once

#include <cstdlib>

namespace holdfast {

// Pass GRPC_CPP_VERSION_MINOR. Sets GRPC_EXPERIMENTS unless the user has, so call it before gRPC or
// any thread starts, and not in a process that runs the user's commands.
inline void ReadGrpcOnWaitingThreads(int grpc_minor_version) {
  constexpr int kMeasuredVersion = 83;  // gRPC logs an error for a name that it does not know
  if (grpc_minor_version < kMeasuredVersion) return;
  setenv("GRPC_EXPERIMENTS",
         "-event_engine_listener,-event_engine_client,-event_engine_for_all_other_endpoints",
         /*replace=*/0);
}

}  // namespace holdfast
