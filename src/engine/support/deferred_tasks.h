// SPDX-License-Identifier: Apache-2.0
//
// Work that is too large for one input, such as releasing the 100,000 holds of a session. The
// engine runs a task a few records at a time, so that other clients are served in between.
//
// A task takes effect when it begins. For example, Sessions::IsOver is true at once for every
// waiter of an ending session, even if the task has not reached that waiter yet.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// A snapshot of record ids that returns the oldest first. It is built in linear time.
class OldestFirst {
 public:
  OldestFirst() = default;
  template <typename Records>
  explicit OldestFirst(const Records& records) {
    ids_.reserve(records.size());
    for (const auto& [id, record] : records) ids_.push_back(id);
    std::make_heap(ids_.begin(), ids_.end(), std::greater<>());
  }
  bool empty() const { return ids_.empty(); }
  // The snapshot must not be empty. The record may have been deleted since.
  LocalId Pop() {
    std::pop_heap(ids_.begin(), ids_.end(), std::greater<>());
    const LocalId id = ids_.back();
    ids_.pop_back();
    return id;
  }

 private:
  std::vector<LocalId> ids_;
};

// A task and its progress. RunStep in engine.cc names the function that runs each kind.
struct DeferredTask {
  enum class Kind {
    kEndSession,    // fails a session's waiters, releases or abandons its holds, deletes it
    kCloseSession,  // fails its waiters, reports its holds as lost and responds to the operator
    kResumed,       // cancels and releases what a resumed client does not know of
    kWakeKeys,      // lets the first waiter of each key try again
    kStoreUp,       // the same, for blocked keys too, and restarts the renewals
    kRenewWaiting,  // sends the renewals that waited for a limit that has been lifted
    kReclaim,       // renews or reclaims every hold after the store lost data
    kStoreDown,     // fails the acquires that do not wait
    kDrain,         // notifies the sessions of a drain and fails the waiters
    kDrainHolds,    // at the drain limit: hands sessions on, reports other holds as lost
    kReportHealth,  // notifies the sessions that the store is down, silent or up
    kRevoke,        // ends what a new policy does not allow
  };
  // The kind of record that the task is visiting.
  enum class Phase { kSessions, kSets, kWaiters, kKeys, kHolds };

  Kind kind = Kind::kEndSession;
  // The session that the task is about. kDrain and kDrainHolds: the last session visited.
  LocalId session = 0;
  Caller caller = {};         // kCloseSession: the operator; kResumed: the new stream
  uint32_t holds = 0;         // kCloseSession: how many the session had
  BootTime over = {};         // kCloseSession: when the last of them ends
  absl::Duration limit = {};  // kDrain: as requested
  Phase phase = Phase::kSessions;
  bool listed = false;    // `left` belongs to this phase
  OldestFirst left = {};  // the records that PopNext has not returned yet
  LocalId next = 0;       // for tasks that do not use PopNext: the first id not visited yet

  // Begins the next phase. Returns true, which means that the task is not done.
  bool Enter(Phase next_phase) {
    phase = next_phase;
    next = 0;
    return true;
  }

  // Sets `id` to the next record that existed when this phase began. False at the end of the phase.
  template <typename Records>
  bool PopNext(const Records& records, LocalId* id) {
    if (!listed) left = OldestFirst(records);
    listed = !left.empty();
    if (listed) *id = left.Pop();
    return listed;
  }
};

// The unfinished tasks, served round-robin.
class DeferredTasks {
 public:
  // A task without a session replaces earlier ones of its kind.
  void Begin(DeferredTask task) {
    if (task.session == 0) {
      std::erase_if(tasks_, [&](const DeferredTask& other) { return other.kind == task.kind; });
    }
    tasks_.push_back(std::move(task));
  }
  bool empty() const { return tasks_.empty(); }
  // Removes the next task, which must exist. The caller requeues it if it is not done.
  DeferredTask Pop() {
    DeferredTask task = std::move(tasks_.front());
    tasks_.pop_front();
    return task;
  }
  void Requeue(DeferredTask task) { tasks_.push_back(std::move(task)); }

  bool Has(DeferredTask::Kind kind) const {
    return std::ranges::find(tasks_, kind, &DeferredTask::kind) != tasks_.end();
  }
  // Whether a task will let the first waiter of every key try again.
  bool WillWakeAll() const {
    return Has(DeferredTask::Kind::kWakeKeys) || Has(DeferredTask::Kind::kStoreUp);
  }

 private:
  std::deque<DeferredTask> tasks_;
};

}  // namespace holdfast::engine
