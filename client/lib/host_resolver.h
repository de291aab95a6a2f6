// SPDX-License-Identifier: Apache-2.0
//
// The IP addresses of a host name. gRPC always connects to the first one that accepts, even if its
// daemon then refuses every session, so a client that retries must choose among them itself.
#pragma once

#include <memory>
#include <string>
#include <vector>

namespace holdfast::client {

// Thread-safe. Copies share their results.
class HostResolver {
 public:
  HostResolver();

  // The addresses of HOST:PORT's host as text, in a fixed cycle whose start advances with `round`.
  // Each call looks the name up again, but waits only a moment for that, and otherwise returns the
  // last result. Empty: there is none yet.
  std::vector<std::string> Rotated(const std::string& address, size_t round) const;
  // How many there are. If there is no result yet, it waits up to a second for one.
  size_t Count(const std::string& address) const;

 private:
  struct State;
  std::shared_ptr<State> state_;  // a lookup that hangs outlives this object
};

}  // namespace holdfast::client
