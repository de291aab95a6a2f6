// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "src/store/store.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

// Detects a store that is reachable but refuses all grants: read-only, out of memory, disk full,
// too few replicas. After a refusal it tries a short lock of its own each second until any lock is
// granted, so health recovers even if a load balancer sends no more requests. Used on the loop's
// thread only.
class WriteProbe {
 public:
  // `store` outlives it. `id` is unique to this daemon. With `from_start` it does not wait
  // for a refusal, and tries until the first lock is granted.
  WriteProbe(uv_loop_t* loop, Store* store, std::string id, bool from_start);

  void OnStoreUp();

  // Takes every response of the store. Returns true for the probe's own.
  bool Observe(const StoreReply& reply) {
    return (suspicious_ || in_flight_ || std::holds_alternative<StoreFailure>(reply.result)) &&
           Judge(reply);
  }

  bool refusing() const { return refusing_; }
  // The store's words, while it is refusing.
  const std::string& refusal() const { return refusal_; }
  bool awaits_first_grant() const { return awaits_first_grant_; }

 private:
  bool Judge(const StoreReply& reply);
  void Probe();
  void SetRefusing(const StoreFailure* failure);

  Store& store_;
  const std::string id_;
  UvTimer timer_;
  bool awaits_first_grant_;
  bool suspicious_;  // there was a refusal and no grant since, or the first grant is awaited
  bool in_flight_ = false;
  bool refusing_ = false;
  std::string refusal_;
};

}  // namespace holdfast::server
