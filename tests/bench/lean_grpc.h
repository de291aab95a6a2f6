// SPDX-License-Identifier: Apache-2.0
//
// What holdfastd does to pay less for gRPC and protobuf, for the loads and the floors: a floor
// without it would flatter the daemon, and a load would take the cores from what it measures.
#pragma once

#include <google/protobuf/arena.h>

#include "absl/synchronization/mutex.h"

namespace holdfast::bench {

// As Debian builds it, Abseil looks for deadlocks at each lock that gRPC takes.
inline void StopSearchForDeadlocks() {
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}

// A message whose parts are freed in one go. Protobuf's Clear() keeps nothing of a `oneof`.
template <typename Message>
class InArena {
 public:
  Message& operator*() { return *message_; }
  Message* operator->() { return message_; }
  void Reset() {
    arena_.Reset();
    message_ = New();
  }

 private:
  Message* New() { return Message::default_instance().New(&arena_); }

  google::protobuf::Arena arena_;
  Message* message_ = New();
};

}  // namespace holdfast::bench
