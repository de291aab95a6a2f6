// SPDX-License-Identifier: Apache-2.0
//
// Blocking sockets on this machine.
#pragma once

#include <string>
#include <variant>

namespace holdfast::testing {

// A port on loopback, or the path of a Unix socket.
using Endpoint = std::variant<int, std::string>;

// Both return a descriptor, or -1.
int ConnectTo(const Endpoint& endpoint);
int BindTo(const Endpoint& endpoint);

// A loopback port that refuses connections until a server listens on it with SO_REUSEADDR. The
// kernel does not assign it to another socket while it is among the last 200 returned.
int FreePort();

}  // namespace holdfast::testing
