// SPDX-License-Identifier: Apache-2.0
//
// The engine's view of a session stream on a direct connection. It outlives the stream.
#pragma once

#include <atomic>
#include <memory>
#include <utility>

#include "server/net/local_process.h"
#include "src/base/clock.h"
#include "src/engine/api/direct_peer.h"

namespace holdfast::server {

// Thread-safe.
class DirectStream final : public engine::DirectPeer {
 public:
  DirectStream(std::shared_ptr<const LocalProcess> process, const Clock* clock)
      : process_(std::move(process)), clock_(*clock) {}

  // Call it before ending the stream: the client can see the end before the engine does.
  void MarkEnded() { ended_ = true; }

  bool HasExited() const override { return process_->HasExited(); }
  bool WasConnectedAt(BootTime time) const override {
    return process_->WasConnectedWithin(clock_.Now() - time) && !ended_;
  }

 private:
  const std::shared_ptr<const LocalProcess> process_;
  const Clock& clock_;
  std::atomic<bool> ended_{false};
};

}  // namespace holdfast::server
