// SPDX-License-Identifier: Apache-2.0
//
// The record of a session. Sessions (sessions.h) owns it.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/epoch.h"
#include "src/base/limits.h"
#include "src/engine/api/commands.h"
#include "src/engine/records/tenant.h"
#include "src/engine/support/id_list.h"
#include "src/engine/support/lease_ends.h"
#include "src/engine/support/owned.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Bounds;
class Holds;
class Queue;
class Resumes;
class SessionLife;
class Sets;
class Takes;

using IdSet = absl::btree_set<LocalId>;

// A session whose client is told what it still holds when the store has said so.
struct Resuming {
  BootTime received;
  size_t unanswered = 0;
  SessionOpened answer;
  bool from_other_store = false;
  absl::Status failure;  // of one of the questions
};

// The stream and epoch of a re-entry that arrived before its resume was confirmed.
struct EarlyReentry {
  uint64_t channel = 0;  // 0: there was none
  uint64_t epoch = 0;
};

// The life of one client's stream, or of several, one after the other.
struct Session {
  LocalId id = 0;
  SharedText session_id;
  uint64_t connection = 0;  // by which it first came: it shares its bounds with what came by that
  uint64_t channel = 0;     // 0: its stream broke, its ttl or reconnect_grace is being waited for
  SharedText principal;
  SharedText credential;           // of its latest stream
  const Tenant* tenant = nullptr;  // null: no quotas
  SharedText client_name;
  std::string peer;
  ClientPtr client;                // of its latest stream
  absl::Duration ttl;              // zero: the stream alone stands for it
  absl::Duration reconnect_grace;  // how long it outlives a stream without `survives_breaks`
  bool detachable = false;         // it can leave a draining daemon with its holds
  bool survives_breaks = false;    // a broken stream is silence, and ends nothing
  std::shared_ptr<const DirectPeer> direct;  // of its latest stream; null: not a direct connection
  uint64_t epoch = kFixedEpoch;              // of its requests to the store
  uint64_t first_epoch = kFixedEpoch;  // smaller ones belong to an earlier record of the session
  // That its client may come back with, the latest last. Another one: it was at another daemon.
  absl::InlinedVector<uint64_t, 2> told_epochs;
  bool resumed = false;  // another daemon may have taken or renewed holds for it
  absl::Duration lease;
  BootTime opened;
  BootTime last_ping;
  BootTime broke_at;      // where `channel` is 0
  uint32_t broke_in = 0;  // Turn::store_life at that time
  // Until when a silent client may rely on its holds regardless of the ttl. Reset by a ping.
  std::optional<BootTime> relied_until;
  BootTime timer_at = BootTime::Infinite();
  bool closing = false;       // an operator's wish: it ends with its last hold
  bool ending = false;        // it counts as ended, and is worked through
  bool leaves_holds = false;  // its client may live: what it holds is left to its lease
  absl::Status end_status;    // what its stream is told then; OK: there is none any more

  Owned<IdList, Holds> holds;
  Owned<LeaseEnds, Holds> lease_ends;
  // Why recent holds ended, by hold id, for a client that missed the notification and resumes.
  Owned<absl::flat_hash_map<SharedText, LossReason>, Holds> losses;
  Owned<SharedText, Holds> latest_owner;  // mostly there is one: its holds share the text
  Owned<IdList, Queue> waiters;
  Owned<IdList, Sets> sets;           // AcquireAlls that are not answered yet
  Owned<size_t, Bounds> tries;        // at the store, each of which may become another hold
  Owned<bool, SessionLife> detached;  // its client was sent Detached, and the drain lingers
  Owned<EarlyReentry, Takes> early_reentry;
  Owned<std::unique_ptr<Resuming>, Resumes> resuming;  // null: its client has been told

  bool confirmed() const { return !IsTentative(epoch); }
  // Another daemon may serve it later, so the store must record what happens to its holds.
  bool resumable() const { return detachable || reconnect_grace > absl::ZeroDuration(); }
  // Its client may rely on its holds without this stream, and may be at another daemon already. A
  // session that is only detachable does so until it confirms its resume.
  bool outlives_stream() const {
    return survives_breaks || reconnect_grace > absl::ZeroDuration() || !confirmed();
  }
  bool IsReliedOnAt(BootTime now) const { return !holds->empty() && relied_until > now; }
  SessionOpened Describe() const {
    // The part of a reconnect grace beyond the ttl adds only the drift of two clocks.
    const absl::Duration drift = std::max(reconnect_grace - ttl, absl::ZeroDuration()) / 500;
    return {.session_id = session_id,
            .ttl = ttl,
            .lease = lease,
            .safety_margin = SafetyMargin(ttl) + drift,
            .client = client};
  }
  // Its client counts on it for the longer of ttl and reconnect_grace, from its last ping on.
  BootTime ends() const {
    if (channel == 0 && resumable()) return std::max(last_ping + ttl, broke_at + reconnect_grace);
    if (ttl == absl::ZeroDuration()) return BootTime::Infinite();
    return last_ping + std::max(ttl, reconnect_grace);
  }
};

}  // namespace holdfast::engine
