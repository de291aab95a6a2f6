// SPDX-License-Identifier: Apache-2.0
//
// The record of a session, which lasts for one stream or for several in turn. Sessions
// (sessions.h) makes every transition:
//
//   open ------------------------> Connected
//   resume ----------------------> Resuming     from any state but Ending
//   Resuming, `opened` is sent --> Connected
//   the stream ends -------------> Broken       from Connected or Resuming
//   detach at a draining daemon -> Detached
//   a rule of ending.h ----------> Ending       from any state; then the record is deleted
//
// Only this folder reads `terms`, `epochs` and `state`. Other parts use the record's methods.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/engine/api/client_info.h"
#include "src/engine/api/commands.h"
#include "src/engine/api/direct_peer.h"
#include "src/engine/api/engine_options.h"
#include "src/engine/records/tenant.h"
#include "src/engine/session/epochs.h"
#include "src/engine/support/environment.h"
#include "src/engine/support/id_list.h"
#include "src/engine/support/lease_ends.h"

namespace holdfast::engine {

using IdSet = absl::btree_set<LocalId>;

// What the daemon promised the client in `opened`, the response that opens or resumes a session. A
// value never changes; a resume replaces it.
class SessionTerms {
 public:
  SessionTerms(const OpenSession& command, const EngineOptions& options);
  // A resume decides anew how a break is treated. The rest stays as it was first opened.
  SessionTerms AfterResume(const OpenSession& command) const;

  // Zero: the stream alone keeps the session alive.
  absl::Duration ttl() const { return ttl_; }
  bool has_ttl() const { return ttl_ > absl::ZeroDuration(); }
  absl::Duration lease() const { return lease_; }
  // How long the session outlives its stream without `survives_breaks`.
  absl::Duration reconnect_grace() const { return reconnect_grace_; }
  bool has_grace() const { return reconnect_grace_ > absl::ZeroDuration(); }
  // The session can leave a draining daemon with its holds.
  bool detachable() const { return detachable_; }
  // The "resume" feature: a broken stream counts as silence, and does not end the session.
  bool survives_breaks() const { return survives_breaks_; }
  // The server has opened the session for one hold of the HTTP API, and pings in the client's
  // place.
  bool stationary() const { return stationary_; }
  // The "release-at-exit" feature: a direct client's work ends with its process and its connection.
  bool releases_at_exit() const { return releases_at_exit_; }
  // The client's process; null unless the connection is direct.
  const DirectPeer* direct() const { return direct_.get(); }

 private:
  absl::Duration ttl_;
  absl::Duration lease_;
  absl::Duration reconnect_grace_;
  bool detachable_;
  bool survives_breaks_;
  bool stationary_;
  bool releases_at_exit_;
  std::shared_ptr<const DirectPeer> direct_;
};

// What a resume has learned from the store so far.
struct ResumeProgress {
  BootTime received;
  size_t unanswered = 0;
  SessionOpened opened;
  bool from_other_store = false;
  absl::Status failure;  // of one of the store requests
};

// When a session lost its stream.
struct Disconnect {
  BootTime at;
  // Environment::store_generation, the count of data losses, at that time.
  uint32_t store_generation = 0;
};

namespace session_state {

struct Connected {
  uint64_t channel = 0;
};
// The client waits for `opened`, which waits for the store.
struct Resuming {
  uint64_t channel = 0;
  ResumeProgress progress = {};
};
// The client may be gone, on its way back, or at another daemon.
struct Broken {
  Disconnect since;
};
// The client was sent Detached, and the drain still watches its process.
struct Detached {
  Disconnect since;
};
// It counts as ended, and a deferred task disposes of its waiters and holds.
struct Ending {
  uint64_t channel = 0;  // 0: the session has had no stream from `since` on
  Disconnect since;
  absl::Status status;        // for its stream
  bool leaves_holds = false;  // its client may be alive, so its holds are left to their leases
  bool closed_by_client = false;
};

using State = std::variant<Connected, Resuming, Broken, Detached, Ending>;

}  // namespace session_state

// The stream and epoch of a re-entry that arrived before its resume was confirmed.
struct EarlyReentry {
  uint64_t channel = 0;  // 0: there was none
  uint64_t epoch = 0;
};

struct Session {
  Session(SessionTerms terms_in, Epochs epochs_in)
      : terms(std::move(terms_in)), epochs(std::move(epochs_in)) {}

  // ---- Written by sessions.cc
  LocalId id = 0;
  SharedText session_id;
  uint64_t connection = 0;  // the first one: the session shares that connection's limits
  SharedText principal;
  SharedText credential;     // of its latest stream
  Tenant* tenant = nullptr;  // null: no quotas
  bool charged = false;      // it counts against its tenant's sessions
  SharedText client_name;
  std::string peer;
  ClientPtr client;  // of its latest stream

  SessionTerms terms;
  Epochs epochs;
  // An operator or the policy has closed it. It keeps its state, and ends with its last hold.
  bool closing = false;

  BootTime opened;
  BootTime last_ping;
  // Pings that a network or a pause has delayed arrive in one burst, so they do not show that the
  // client is still there. Pings within this time count as one burst.
  static constexpr absl::Duration kBurstTime = absl::Milliseconds(250);
  BootTime burst_start;   // when the latest burst of pings began
  BootTime before_burst;  // the last ping before that burst
  // Until when a silent client may rely on its holds regardless of the ttl. Reset by a ping.
  std::optional<BootTime> relied_until;
  BootTime leases_relied_until;  // the same, without the extra time that a stalled process gets
  BootTime timer_at = BootTime::Infinite();
  EarlyReentry early_reentry;

  // ---- Written by sessions.cc, resumes.cc
  session_state::State state;  // resumes.cc changes only Resuming::progress
  // ---- Written by holds.cc
  IdList holds;
  LeaseEnds lease_ends;
  // Why recent holds ended, by hold id, for a client that missed the notification and resumes.
  absl::flat_hash_map<SharedText, LossReason> losses;
  SharedText latest_owner;  // usually the only one, so its holds share the text
  // ---- Written by health_reports.cc
  bool reported_impaired = false;  // its client was notified that this daemon is impaired
  // ---- Written by wait_queue.cc
  IdList waiters;
  // ---- Written by acquire_sets.cc
  IdList sets;  // its pending AcquireAll commands
  // ---- Written by session_lifecycle.cc
  bool dropped_by_client = false;  // the client's side ended the latest stream that has ended
  // ---- Written by job_telemetry.cc
  bool found_busy_slot = false;  // of `holdfast run --slots`
  // ---- Written by admission.cc
  size_t tries = 0;  // attempts at the store, each of which may become another hold

  // ---- Its state

  template <typename State>
  const State* as() const {
    return std::get_if<State>(&state);
  }
  // Of its stream; 0: it has none.
  uint64_t channel() const {
    const auto* const connected = as<session_state::Connected>();
    return connected != nullptr ? connected->channel : ChannelOfOtherStates();
  }
  bool ending() const { return as<session_state::Ending>() != nullptr; }
  // Null while it has a stream.
  const Disconnect* disconnect() const;
  // Its resume awaits the store. Its client cannot ping yet, and loses nothing if the resume fails.
  bool may_resume_again() const {
    return terms.detachable() && as<session_state::Resuming>() != nullptr;
  }
  // When it expires without another ping or resume, or when such a resume is given up.
  BootTime ends() const;
  bool IsReliedOnAt(BootTime now) const { return !holds.empty() && relied_until > now; }

  // ---- Its holds in the store

  // For a request that its client asked for, or a renewal.
  HoldRef Ref(const KeyName& name, const SharedText& owner, const SharedText& hold_id) const {
    return {name, owner, hold_id, session_id, epochs.current()};
  }
  uint64_t epoch() const { return epochs.current(); }
  // For a release that its client did not ask for.
  uint64_t cleanup_epoch() const { return epochs.cleanup(); }

  // ---- What other daemons may have done for the session

  // Another daemon may serve it later, so the store must record what happens to its holds.
  bool resumable() const { return terms.detachable() || terms.has_grace(); }
  // Another daemon may have acquired or renewed holds for it.
  bool resumed() const { return epochs.resumed(); }
  // False from a resume until the client uses its stream. Meanwhile another attempt to resume may
  // be the one that the client uses.
  bool confirmed() const { return epochs.confirmed(); }
  // Its client may rely on its holds without this stream, and may be at another daemon already. A
  // session that is only detachable does so until it confirms its resume.
  bool outlives_stream() const {
    return terms.survives_breaks() || terms.has_grace() || !confirmed();
  }
  // Its holds may be at another daemon. A session that is only detachable leaves an impaired daemon
  // when it has nothing in use, and takes its unanswered acquires and releases along.
  bool MayHaveMoved() const { return outlives_stream() || reported_impaired; }
  // No other daemon renews its hold, though any may release it (OpenSession::stationary).
  bool stationary() const { return terms.stationary(); }
  // Its client repeats what the broken stream left unanswered, maybe at another daemon.
  bool RepeatsCommandsElsewhere() const { return !epochs.fixed() && channel() == 0; }
  // It is ending because its client has been absent for too long.
  bool HasTimedOut() const;
  // The store has lost data since the stream broke, and with it any sign of a takeover.
  bool BrokeBeforeDataLoss(const Environment& env) const;
  // The client may have moved on without the store showing it: the stream has broken, and either
  // this daemon's resume was never confirmed or the store has lost data since.
  bool MayHaveMovedUnseen(const Environment& env) const;
  // It can resume elsewhere, and has not pinged since the last data loss. Its stream may be half
  // open.
  bool MayHaveLeftBeforeDataLoss(const Environment& env) const;
  // The same, and a live client pings before a full grace period ends.
  bool OwesPingInGrace(const Environment& env) const;
  // Whether Hold::client_count is exact. Before the confirmation, another attempt may have given
  // the client a grant.
  bool KnowsClientCounts() const { return resumed() && confirmed(); }
  // Whether the store's count of a hold may be too high, because an abandoned attempt to resume may
  // have repeated a refused re-entry at another daemon.
  bool MayHaveSurplusCounts() const { return early_reentry.channel != 0; }
  // Whether a drain can leave it to the next daemon with its holds.
  bool CanMove() const;
  // Whether all its holds must fit in one resume. A detachable session may hold more, and then
  // stays until the drain limit.
  bool MustFitInResume() const { return terms.has_grace(); }

  // ---- For clients and operators

  absl::Duration default_lease() const { return terms.lease(); }
  SessionOpened Describe() const;
  SessionState Report(BootTime now) const;
  // Distinguishes its commands from those of other sessions in the command log.
  SharedText CommandScope() const;

 private:
  uint64_t ChannelOfOtherStates() const;
};

}  // namespace holdfast::engine
