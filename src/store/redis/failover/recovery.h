// SPDX-License-Identifier: Apache-2.0
//
// This daemon's part in the failover protocol of one primary and its replicas
// (docs/store-internals.md): it opens the marker, keeps the registry entry, reports "reclaimed"
// after data loss, and follows the grace period.
//
// Everything happens on the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/failover/opening.h"
#include "src/store/redis/failover/recent_changes.h"
#include "src/store/redis/failover/reclaim_progress.h"
#include "src/store/redis/failover/registration.h"
#include "src/store/redis/failover/server_clock.h"
#include "src/store/redis/scripting/pipeline.h"

namespace holdfast::redis {

// The reason for a grace period that a script has opened.
inline constexpr char kDataIsAnother[] = "it has lost data, or its data comes from another server";

// Logs a warning when the greatest --max-lease among the daemons changes and exceeds this one's.
void WarnOfGreaterMaxLease(absl::Duration own, absl::Duration greatest, absl::Duration before,
                           const LogFunction& log);

class Recovery {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // Sends a Script::kRegistry call behind all earlier calls. See EncodeEntry and OnEntryWritten.
    virtual void WriteEntry() = 0;
    // The server can be used under marker(). `changed`: the marker is new, or a grace period runs.
    virtual void OnOpened(const Opening::Outcome& opened, bool changed) = 0;
    // The data may lack holds. Call OnReclaimed() when the engine has restored them.
    virtual void OnDataLost(const std::string& why) = 0;
    // Sends these, and passes their results to OnRepeated().
    virtual void Repeat(std::vector<StoreRequest> requests) = 0;
    // What remains of the grace period has changed; 0: it is over.
    virtual void OnGraceChanged(absl::Duration remaining, const std::string& why) = 0;
    // The server has refused to open the marker. The connection is broken next.
    virtual void OnError(const redisReply& /*reply*/) {}
    // The replication id that writes must be confirmed against; empty without replicas.
    virtual void OnReplication(const std::string& /*repl_id*/) {}
  };

  // All of these outlive the Recovery.
  struct Parts {
    Connection* connection;
    Handshake* handshake;
    const KeyLayout* layout;
    const ScriptSet* scripts;
    ServerClock* server_clock;
    uint64_t* last_repeat_id;  // starts at kFirstRepeatId
    const Clock* clock;
    LogFunction log;
  };

  // `instance` is random. `no_grace` applies to the first successful Open() only.
  Recovery(const Parts& parts, absl::Duration max_lease, bool no_grace, uint64_t instance,
           uv_loop_t* loop, Host* host);

  // After each handshake. It sets `past.held_until` and `past.reset` itself. `done` is called once
  // the server has responded; if it cannot be used, the connection is broken first.
  void Open(Opening::Past past, const std::function<void()>& done);
  void OnDisconnected();
  // Tells the registry that no failover need wait for this daemon, and stops the timers. No result
  // may be delivered after it.
  void SignOff();

  // What every writing script carries.
  const std::string& marker() const { return marker_; }
  bool in_use() const { return in_use_; }

  // The response to an acquire or renewal that must not be sent now, because a replica that could
  // be promoted may not know this daemon, or another daemon its max lease; otherwise nullopt.
  std::optional<Result> Refusal(const StoreRequest& request) const;
  // Whether acquires may be sent.
  bool Admits() const { return registration_.standing().Counts(clock_.Now()); }
  // The server has carried out a request that was sent at `sent`.
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result);
  // A script reports what remains of the server's grace period.
  void NoteGrace(absl::Duration remaining, const std::string& why);
  // Ends the grace period on an operator's word.
  void EndGrace();

  // `current`: the engine had heard of the last OnDataLost().
  void OnReclaimed(bool current, absl::Duration unclaimed_for);
  void OnRepeated(uint64_t id, const Result& result);

  // Writes a whole Script::kRegistry call.
  void EncodeEntry(absl::string_view head, absl::string_view script, RespWriter* out) const;
  Pipeline::Verdict OnEntryWritten(const redisReply& reply, BootTime sent);

 private:
  void OnOutcome(Opening::Outcome opened);
  void Use(const Opening::Outcome& opened);
  void NoteEntry(const Standing::Entry& entry, bool early, BootTime sent);
  void OnStanding();
  void ReportReclaimed();
  void ReportGrace(const std::string& why);
  void OnGraceTimer();

  const Parts parts_;
  const absl::Duration max_lease_;
  const Clock& clock_;
  Host& host_;
  Registration registration_;
  Opening opening_;
  RecentChanges recent_changes_;
  ReclaimProgress reclaim_;
  UvTimer grace_timer_;
  UvTimer replicas_timer_;

  bool in_use_ = false;
  std::optional<Opening::Outcome> awaiting_replicas_;
  std::string marker_;
  std::string repl_id_;
  bool has_replicas_ = false;
  absl::Duration greatest_max_lease_;
  BootTime server_grace_until_;
  BootTime reported_grace_until_;         // BootTime(): none
  BootTime held_until_;                   // by any grant or renewal
  std::optional<absl::Duration> leaves_;  // set when signing off
};

}  // namespace holdfast::redis
