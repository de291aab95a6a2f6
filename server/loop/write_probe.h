// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "src/store/store.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

// Detects a store that is reachable but refuses all grants: read-only, out of memory, disk full.
// After a refusal it tries a short lock of its own each second until any lock is granted, so health
// recovers even if a load balancer sends no more requests. Used on the loop's thread only.
class WriteProbe {
 public:
  // `store` outlives it. `id` is unique to this daemon.
  WriteProbe(uv_loop_t* loop, Store* store, std::string id);

  // Takes every response of the store. Returns true for the probe's own.
  bool Observe(const StoreReply& reply) {
    return (suspicious_ || in_flight_ || std::holds_alternative<StoreFailure>(reply.result)) &&
           Judge(reply);
  }

  bool refusing() const { return refusing_; }

 private:
  bool Judge(const StoreReply& reply);
  void Probe();
  void SetRefusing(const StoreFailure* failure);

  Store& store_;
  const std::string id_;
  UvTimer timer_;
  bool suspicious_ = false;  // there was a refusal, and no grant since
  bool in_flight_ = false;
  bool refusing_ = false;
};

}  // namespace holdfast::server
