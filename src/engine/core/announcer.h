// SPDX-License-Identifier: Apache-2.0
//
// Tells those who watch, at whichever daemon, what the store cannot know by itself: that a hold is
// lost, that somebody waits, that a set is complete. Nothing is sent while nobody watches, as far
// as is known.
#pragma once

#include "src/base/key_news.h"
#include "src/engine/core/outbox.h"
#include "src/engine/records/hold.h"
#include "src/engine/records/waiter.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Announcer {
 public:
  explicit Announcer(Outbox* outbox) : outbox_(*outbox) {}

  void set_watched_here(bool watched) { watched_here_ = watched; }
  void set_watched_elsewhere(bool watched) { watched_elsewhere_ = watched; }

  void TellLost(const Hold& hold, LossReason reason);
  void TellLost(const HistoryEvent& loss, Mode mode);
  // A retry has the lock, so watchers see the end of this hold as a release.
  void TellReplaced(const HistoryEvent& end, Mode mode);
  // Before the store is told to end a hold that its owner did not release.
  void TellEnd(const Hold& hold);
  // Once for each waiter.
  void TellWaiting(const Waiter& waiter);
  // The store tells of grants itself, but not of those of a set.
  void TellGranted(const Grant& grant, const SharedText& note, absl::Duration lease);

 private:
  bool is_heard() const { return watched_here_ || watched_elsewhere_; }

  Outbox& outbox_;
  bool watched_here_ = false;
  bool watched_elsewhere_ = false;
};

}  // namespace holdfast::engine
