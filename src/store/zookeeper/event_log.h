// SPDX-License-Identifier: Apache-2.0
//
// Carries watch events between daemons through ZooKeeper. Each event is an ephemeral sequential
// node, which its publisher deletes after 30 s, or ZooKeeper does if the publisher dies. Daemons
// that have watches read the nodes in order. If one is missing, they report a gap: a notice to
// watchers that events were missed.
//
// Threading: the loop's thread.
#pragma once

#include <cstdint>
#include <deque>
#include <string>

#include "src/base/clock.h"
#include "src/store/versioned/record_service.h"
#include "src/store/zookeeper/paths.h"
#include "src/store/zookeeper/session.h"

namespace holdfast::zookeeper {

// Published in place of dropped events. It is not a valid event encoding.
inline constexpr char kEventsDropped[] = "\xff";

// The number that ZooKeeper will give the next sequential child of a node.
inline int64_t NextSequenceNumber(const struct Stat& parent) {
  // cversion counts creations and deletions, modulo 2^32.
  return (static_cast<uint32_t>(parent.cversion) + static_cast<uint32_t>(parent.numChildren)) / 2;
}

// Bounds the ephemeral nodes that carry one session's watch events. ZooKeeper deletes a session's
// nodes in one transaction, and cannot read its own log back if their paths exceed jute.maxbuffer.
// Beyond the bound, the oldest nodes are deleted early. If too many are still being written, new
// events are dropped, and watchers are notified of the gap.
//
// It also recreates the parent node before its 32-bit sequence counter runs out.
class EventPublisher {
 public:
  // All arguments outlive it, and it outlives the session's callbacks.
  EventPublisher(Session* session, const Paths* paths, const Clock* clock)
      : session_(*session), paths_(*paths), clock_(*clock) {}

  // Appends the event as the last step, or drops it and returns false.
  bool Attach(const std::string& event, Transaction* transaction);
  // Must follow each successful Attach(). `step` is the event's index in the transaction. Returns
  // false if the transaction failed because of the event; Attach() then drops events for a while.
  bool Complete(size_t event_bytes, size_t step, const Outcome& outcome);
  // Call every few seconds.
  void Maintain();

 private:
  struct Node {
    std::string path;
    size_t cost;
    BootTime created;
  };

  // What an event's node counts against the bound, by the size of its path or its data.
  size_t CostOf(size_t event_bytes) const;
  void Trim();
  void ReportGap();
  void Recover();
  void RecreateParent();

  Session& session_;
  const Paths& paths_;
  const Clock& clock_;
  std::deque<Node> nodes_;
  size_t stored_ = 0;  // both in units of CostOf()
  size_t in_flight_ = 0;
  bool paused_ = false;
  bool gap_ = false;
};

// Reads the events in order. ZooKeeper numbers them consecutively, so the next node's name is known
// in advance and the folder is never listed.
class EventReader {
 public:
  // `paths` outlives it.
  explicit EventReader(const Paths* paths) : paths_(paths) {}

  // Reports the events published after their parent node was in this state.
  void Begin(Session* session, versioned::ServiceListener* listener, const struct Stat& parent);
  void Cancel();
  // As Cancel(), when the session is gone.
  void End();
  bool reads() const { return session_ != nullptr; }

  // Returns whether the path was one of the reader's.
  bool OnNodeChanged(const std::string& path);

 private:
  void Read();
  void OnRead(int32_t number, bool is_last, const Answer& answer);
  void Await();
  void OnParent(const struct Stat& parent);
  void OnAwaited(const Answer& answer);
  void SkipTo(const struct Stat& parent);
  std::string NextPath() const { return paths_->News(next_); }
  // Wraps `fn` so that it is skipped if the reader has ended or restarted meanwhile.
  OnAnswer IfCurrent(std::function<void(const Answer&)> fn);

  const Paths* const paths_;
  Session* session_ = nullptr;  // null: not reading
  versioned::ServiceListener* listener_ = nullptr;
  uint64_t generation_ = 0;
  int32_t next_ = 0;
  struct Stat parent_ = {};  // as last read
  int32_t window_ = 1;       // how many nodes are requested at once
  bool gap_ = false;         // one of those did not exist
  bool waits_ = false;       // it is watching for the next node
};

}  // namespace holdfast::zookeeper
