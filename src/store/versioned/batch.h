// SPDX-License-Identifier: Apache-2.0
//
// Applies a batch of requests to the state of one key, by the rules of the lock table
// (src/store/table/lock_table.h). This is a pure computation on the daemon's cached copy. Its
// result is valid only once the service (etcd, ZooKeeper or PostgreSQL) has stored the new state,
// or has confirmed the old one.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/store/table/lock_table.h"
#include "src/store/versioned/state_codec.h"

namespace holdfast::versioned {

struct QueuedRequest {
  StoreRequest request;   // id 0: the store's own request, which gets no response
  bool followed = false;  // the next request must be in the same batch (FollowsRelease)
  bool pinned = false;    // for an InspectOp: an application's transaction blocks a new owner
};

struct BatchResult {
  KeyState state;
  std::vector<StoreReply> replies;  // in the order of those requests that have one
  std::vector<table::LockTable::Freed> freed;
  std::vector<KeyNews> news;  // the watch events
  // A token was issued, which needs a write even if the state is unchanged.
  bool new_tokens = false;
};

// See ServiceListener::OnUnconfirmed and OnProtected.
struct RosterLimits {
  BootTime unconfirmed_until = {};
  int64_t protected_revision = 0;
  BootTime protected_until = {};

  // Above zero for as long as the daemon is unconfirmed.
  absl::Duration UnconfirmedFor(BootTime now) const;
};

struct BatchContext {
  BootTime now;
  const Moments& moments;   // of the old state
  bool watched = false;     // some daemon watches the key, so events are needed
  bool wrong_type = false;  // the record is not a lock
  BootTime grace_until = {};
  absl::Duration pinned_for = {};  // see LockTable::SetPinned
  // Whether the daemon of an entry in the wait queue is alive.
  std::function<bool(const table::QueueEntry& waiter)> is_alive;
  bool reads_heartbeats = false;  // otherwise `is_alive` only assumes so
  absl::string_view daemon = {};  // this one
  RosterLimits roster = {};
};

BatchResult ApplyBatch(const KeyName& name, const KeyState& before,
                       absl::Span<const QueuedRequest> requests, const BatchContext& context);

// Replaces the placeholder tokens (batch_tokens.h) in a response, given the write's revision.
void SetTokens(StoreReply& reply, int64_t revision);

}  // namespace holdfast::versioned
