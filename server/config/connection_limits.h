// SPDX-License-Identifier: Apache-2.0
//
// Limits of one client connection, shared by the options, the sockets and the gRPC front.
#pragma once

#include <cstddef>

#include "absl/time/time.h"
#include "src/base/limits.h"

namespace holdfast::server {

// After so long without an answer to its pings a connection is closed by our side. TCP gives up on
// unacknowledged data after the same time (listen_socket.cc).
inline constexpr absl::Duration kKeepaliveTimeout = absl::Seconds(20);

// Of one connection. Many may end together for a reason, as many as may be under way.
struct CancelBounds {
  size_t at_once = limits::kDefaultMaxCallsPerConnection;
  size_t per_second = 1'000;
};

}  // namespace holdfast::server
