// SPDX-License-Identifier: Apache-2.0
//
// Relays connections between clients and a server, and injects network faults. It runs on its own
// thread, and any thread may call it. When one side closes, so does the other.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "src/base/clock.h"
#include "tests/support/sockets.h"

namespace holdfast::testing {

class Relay {
 public:
  Relay(const Endpoint& address, Endpoint target);

  // On the existing connections, requests are held from now on, even after their client has closed,
  // and responses are lost.
  void HoldBack();
  // The number of bytes held.
  size_t held();
  // Sends the first `most` held bytes of each connection that the server has not closed, and drops
  // the rest. Returns the number sent.
  size_t Deliver(size_t most = SIZE_MAX);

  // In between, responses wait, on new connections too. To a client that is a frozen server.
  void Freeze() { frozen_ = true; }
  void Thaw() { frozen_ = false; }

  // While it is on, the existing connections deliver responses in small pieces, at about 3 kB/s.
  void Throttle(bool on);

  // Whether the requests that passed so far contain the text.
  bool HasForwarded(const std::string& text);

 private:
  struct Link {
    int client = -1;
    int server = -1;
    bool holding = false;
    std::string held = {};
    bool throttled = false;
    std::string backlog = {};  // of responses
  };

  void Run(const std::stop_token& stop);
  // Passes on or holds all that has arrived. Needs mutex_.
  void Pump();
  // Sends the next piece of each backlog, if that is due. Needs mutex_.
  void Trickle();

  const int listener_;
  const Endpoint target_;
  std::atomic<bool> frozen_ = false;
  std::mutex mutex_;
  std::vector<Link> links_;  // guarded by mutex_
  std::string forwarded_;    // guarded by mutex_
  BootTime next_piece_;      // guarded by mutex_
  std::jthread thread_;
};

}  // namespace holdfast::testing
