// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/net/listen_socket.h"

namespace holdfast::server {

// The sockets that systemd hands over, else those of --listen. UNAVAILABLE says which cannot be
// used and why.
absl::StatusOr<std::vector<ListenSocket>> OpenListeners(const std::vector<std::string>& listen);

}  // namespace holdfast::server
