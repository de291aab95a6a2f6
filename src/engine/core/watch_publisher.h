// SPDX-License-Identifier: Apache-2.0
//
// Publishes the watch events that the store cannot produce by itself: a hold is lost, a request
// waits, or an AcquireAll is complete. They go through the store, so watchers at every daemon get
// them. Nothing is sent while no watcher is known.
#pragma once

#include "src/base/key_news.h"
#include "src/engine/api/events.h"
#include "src/engine/api/history_event.h"
#include "src/engine/core/outbox.h"
#include "src/engine/records/hold.h"
#include "src/engine/records/waiter.h"

namespace holdfast::engine {

class WatchPublisher {
 public:
  explicit WatchPublisher(Outbox* outbox) : outbox_(*outbox) {}

  void set_watched_here(bool watched) { watched_here_ = watched; }
  void set_watched_elsewhere(bool watched) { watched_elsewhere_ = watched; }

  void PublishLost(const Hold& hold, LossReason reason);
  void PublishLost(const HistoryEvent& loss, Mode mode);
  // Publishes the end of a hold as a release instead of a loss, because a retry of its request has
  // the lock, or its client never received the grant.
  void PublishReplaced(const HistoryEvent& end, Mode mode);
  // Call it before releasing a hold that its owner did not release, so that the reason arrives
  // first.
  void PublishEnd(const Hold& hold);
  // Publishes at most one event for a waiter.
  void PublishWaiting(Waiter& waiter);
  // For the grants of an AcquireAll. The store publishes all other grants.
  void PublishGranted(const Grant& grant, const SharedText& note, absl::Duration lease);

 private:
  bool has_watchers() const { return watched_here_ || watched_elsewhere_; }

  Outbox& outbox_;
  bool watched_here_ = false;
  bool watched_elsewhere_ = false;
};

}  // namespace holdfast::engine
