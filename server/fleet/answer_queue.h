// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/fleet/view_reader.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

// Holds back answers that name holders until the directory has been read for them. One lookup runs
// at a time, for all answers that were waiting when it began. An answer is never lost or refused
// for this: after the timeout, or if too many wait, it goes out with what is known.
class AnswerQueue {
 public:
  // Completed answers are appended to `ready`, which outlives it.
  AnswerQueue(const FleetContext* context, absl::Duration timeout,
              std::vector<engine::Event>* ready);

  // `event` is a busy answer, an InspectAnswer or a ListAnswer. Returns true if it has taken the
  // event, and false if it could complete it in place.
  bool Hold(engine::Event& event);
  // Starts a lookup if one is due.
  void Send() {
    if (has_unsent()) BeginLookup();
  }
  bool has_unsent() const { return view_ == nullptr && !waiting_.empty(); }
  // Gives up waiting for the answers of a channel, or of all if `channel` is 0.
  void Release(uint64_t channel, std::vector<engine::Event>& to);

 private:
  struct CachedClient {
    engine::ClientPtr client;  // null: the directory has none, as for a daemon of an older release
    BootTime until;
  };

  // Adds the clients that need no lookup to `view`. Returns whether those are all.
  bool AddKnownClients(const std::set<std::string>& ids, FleetView& view) const;
  void BeginLookup();
  void EndLookup();

  const FleetContext& context_;
  const absl::Duration timeout_;
  std::vector<engine::Event>& ready_;
  UvTimer timer_;
  std::vector<engine::Event> waiting_;    // for the next lookup
  std::vector<engine::Event> looked_up_;  // in the running one
  std::shared_ptr<FleetView> view_;       // of the running one; null if there is none
  absl::flat_hash_map<SharedText, CachedClient> cache_;
};

}  // namespace holdfast::server
