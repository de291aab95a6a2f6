// SPDX-License-Identifier: Apache-2.0
//
// Serves the Watch command: subscribes to the store's watch events, and sends each to the watchers
// of its key. core/watch_publisher.h is the other direction.
//
// Both the store and a daemon may publish the end of a hold, so events are deduplicated here: a
// watcher gets one grant and one end for each hold. If events may have been missed, the watcher
// gets a notice of that, called a gap.
#pragma once

#include <deque>
#include <memory>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "src/base/key_news.h"
#include "src/base/store_types.h"
#include "src/engine/core/context.h"

namespace holdfast::engine {

class Watches {
 public:
  explicit Watches(Context* ctx) : ctx_(*ctx) {}

  void Handle(engine::Watch command);
  // The store's response to the WatchOp of this channel's watcher.
  void OnReply(uint64_t channel, const StoreReply& reply);
  void OnChannelClosed(uint64_t channel);

  void OnEvent(const StoreEvent& from_store);
  void OnGap();
  // The store has gone down, or is back.
  void Suspend();
  void Resume();

  // Ends the watches that a new policy does not allow at all.
  void EndRevoked();

 private:
  struct Watcher {
    ReplyTo to;
    uint64_t connection = 0;
    SharedText principal = {};
    SharedText credential = {};
    WatchOp keys;
    bool began = false;    // it was sent WatchBegan
    bool missed = false;   // the store has been down, so it gets a gap when the watch is back
    uint64_t request = 0;  // its WatchOp in flight
  };

  absl::Status CheckLimits(const CommandHead& head);
  void Subscribe(Watcher& watcher);
  // The event for watchers, or null for a duplicate. An undone grant becomes a release if they have
  // seen the grant, and is dropped otherwise.
  std::shared_ptr<const KeyNews> Deduplicate(std::shared_ptr<const KeyNews> event);
  void Remember(const SharedText& hold_id, bool ended);

  Context& ctx_;
  absl::btree_map<uint64_t, Watcher> watchers_;  // by channel
  // For the latest kRememberedEnds holds that had an event: whether the hold has ended.
  absl::flat_hash_map<SharedText, bool> ended_;
  std::deque<SharedText> oldest_;  // the same holds, oldest first
};

}  // namespace holdfast::engine
