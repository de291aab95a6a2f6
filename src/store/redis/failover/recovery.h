// SPDX-License-Identifier: Apache-2.0
//
// Keeps a key from getting two holders when a Redis primary loses writes in a restart, a flush or a
// failover. This is the daemon's part of the protocol in docs/internals/store-internals.md,
// "Failover". Its terms are:
//  * An incarnation is one lifetime of a primary's data. A restart or a promotion begins a new one.
//  * The marker is a value in the data that names the incarnation and the opening, which is the
//    start time of the last grace period. So the marker changes whenever data may have been lost.
//    To open the marker is to check and read it with open.lua, which may begin a grace period.
//  * The registry lists the daemons that may hold locks, with one entry for each. A daemon that
//    stops signs off there.
//  * The replica list names the replicas that were seen recently, and so could be promoted. A reset
//    of the list drops those that are missing.
//
// This class does four things:
//
//  * It compares the data's marker with the last one, and has the daemon's locks reclaimed if they
//    differ. The scripts decide the grace period from the facts that it supplies.
//  * It keeps the daemon's entry in the registry, and refuses grants until every replica that could
//    be promoted has that entry (Standing).
//  * It reports "reclaimed" only when all that a client may rely on is in the data again or has
//    expired (ReclaimProgress). The grace period can end early once every daemon has.
//  * If the server cannot prove that its registry is complete, the daemons' roster may
//  (RosterDuty).
//
// It is a pure state machine: each event takes the time and returns effects. RecoveryDriver
// connects it to a server.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "src/base/clock.h"
#include "src/store/redis/failover/recent_changes.h"
#include "src/store/redis/failover/reclaim_progress.h"
#include "src/store/redis/failover/roster_duty.h"
#include "src/store/redis/failover/standing.h"
#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {

// The reason for a grace period that a script has opened.
inline constexpr char kMarkerDiffers[] = "it has lost data, or its data comes from another server";

// The warning to log if the greatest --max-lease among the daemons has changed and exceeds `own`.
std::optional<std::string> MaxLeaseWarning(absl::Duration own, absl::Duration greatest,
                                           absl::Duration before);

class Recovery {
 public:
  enum class Timer {
    kHeartbeat,     // the regular write of the registry entry
    kRegistration,  // an extra write, or the next look at the replicas; dropped while disconnected
    kReplicaWait,   // a new connection is used even though a replica lacks the entry
    kGrace,         // the reported grace period ends
  };

  // ---- Effects
  struct SetTimer {
    Timer timer;
    std::optional<absl::Duration> after;  // the delay; nullopt stops the timer
    bool aligned = false;  // fire with the daemon's other periodic timers (BeatTimer)
  };
  // Read the replicas' offsets with INFO, and pass the result to OnReplicas().
  struct ReadReplicas {};
  // Send await_roster.lua, and pass the result to OnRosterRead().
  struct AwaitRoster {};
  // Subscribe to the channel that is named like the state, and pass its messages to OnCalled().
  struct ListenAsKeeper {};
  struct Warn {
    std::string text;
  };
  // Send registry.lua with Entry(), behind all earlier calls.
  struct WriteEntry {};
  // A write counts only if the server still has this replication id afterwards
  // (acknowledgements.h). The id is empty if there are no replicas.
  struct ExpectReplicationId {
    std::string id;
  };
  // Requests may be sent from now on, under marker().
  struct Ready {
    bool changed;  // the marker is new, or a grace period runs
    bool lost_data;
    absl::Duration grace;
    std::string why;
  };
  // The data may lack holds. The engine has to reclaim them, and OnReclaimed() follows.
  struct DataLost {
    std::string why;
  };
  // Send these requests, which restore recent changes (recent_changes.h), and pass their results to
  // OnRepeated().
  struct Repeat {
    std::vector<StoreRequest> requests;
  };
  struct GraceChanged {
    absl::Duration remaining;  // 0: it is over
    std::string why;
  };
  using Effect = std::variant<SetTimer, ReadReplicas, AwaitRoster, ListenAsKeeper, Warn, WriteEntry,
                              ExpectReplicationId, Ready, DataLost, Repeat, GraceChanged>;
  using Effects = std::vector<Effect>;

  struct Settings {
    absl::Duration max_lease;
    bool no_grace;  // the operator vouches that no lock is in use; for the first OnOpened() only
    bool uses_roster;
    std::string daemon_id;
    uint64_t instance;  // random
  };
  // `last_repeat_id` starts at kFirstRepeatId, and is shared by all machines whose repeats take the
  // same path.
  Recovery(const Settings& settings, uint64_t* last_repeat_id);

  // ---- Opening the marker (open.lua), after each handshake
  // What this daemon knows that the server may not.
  struct Facts {
    std::string instance;  // its name in the registry: "DAEMON_ID/RANDOM:MAX_LEASE_MS"
    bool no_grace;
    std::string last_marker;     // empty: it has never opened one
    absl::Duration since_write;  // since it last wrote its registry entry
    // The greatest --max-lease among the daemons. A grace period lasts that long even if the data
    // has lost the value.
    absl::Duration max_lease;
    absl::Duration holds_for;  // until the last lease ends that it has granted or renewed
    int64_t reset;  // its last reset of the replica list; data without it gets a full grace period
  };
  Facts FactsForOpen(BootTime now) const;
  // The response of open.lua.
  struct Opened {
    std::string marker;
    absl::Duration grace;  // what remains of the grace period; 0: there is none
    std::string why;       // the reason for the grace period, or for there being none
    bool early = false;    // the grace period may end early
    absl::Duration age;    // writes that are older than this are in the data
    std::string repl_id;
    Standing::Entry entry;  // the result of writing this daemon's registry entry
    RosterDuty::Status roster;
    BootTime sent;
  };
  [[nodiscard]] Effects OnOpened(Opened opened, BootTime now);
  [[nodiscard]] Effects OnDisconnected();

  // ---- The registry (registry.lua)
  RegistryCall Entry(BootTime now) const;
  // `early`: the grace period may end early.
  [[nodiscard]] Effects OnEntryWritten(const Standing::Entry& entry, RosterDuty::Status roster,
                                       absl::Duration grace, bool early, BootTime sent,
                                       BootTime now);
  // The server has refused the entry with this error.
  void OnEntryRefused(absl::string_view error) { entry_error_ = std::string(error); }
  [[nodiscard]] Effects OnReplicas(const ServerInfo& server, BootTime now);
  // Marks this daemon's entry as stopped, so that no failover waits for it. No result may be
  // delivered to the engine after this.
  [[nodiscard]] Effects SignOff(BootTime now);

  // ---- The roster
  [[nodiscard]] Effects OnRosterRead(RosterDuty::Status roster, BootTime sent, BootTime now);
  // A daemon asks the keeper of this name for a new roster.
  [[nodiscard]] Effects OnCalled(absl::string_view keeper, BootTime now);
  RosterDuty& duty() { return duty_; }

  // ---- Reclaiming, and the grace period
  // The engine has finished reclaiming. `current`: it had received the last DataLost by then. Holds
  // that it no longer serves may be in use for `unclaimed_for`.
  [[nodiscard]] Effects OnReclaimed(bool current, absl::Duration unclaimed_for, BootTime now);
  [[nodiscard]] Effects OnRepeated(uint64_t id, const Result& result, BootTime now);
  // A script reports what remains of the server's grace period.
  [[nodiscard]] Effects OnGrace(absl::Duration remaining, const std::string& why, BootTime now);
  [[nodiscard]] Effects OnTimer(Timer timer, BootTime now);

  // Settings::no_grace no longer applies, even if no marker has been opened yet.
  void ClearNoGrace() { no_grace_ = false; }
  // As in ServerClock.
  void set_confirmed(BootTime confirmed) {
    standing_.set_confirmed(confirmed);
    duty_.set_confirmed(confirmed);
  }

  // ---- Requests
  // Whether Refusal() must be asked about this request.
  static bool MayRefuse(const StoreRequest& request) {
    if (const auto* release = std::get_if<ReleaseOp>(&request.op)) return release->timed_out;
    return std::holds_alternative<AcquireOp>(request.op) ||
           std::holds_alternative<RenewOp>(request.op);
  }
  // Returns the response to a request that must not be sent now; otherwise nullopt. The cause is
  // that a roster, or a replica that could be promoted, may lack this daemon's entry, or that
  // another daemon has not read its greater --max-lease yet.
  std::optional<Result> Refusal(const StoreRequest& request, BootTime now) const;
  bool AdmitsAcquires(BootTime now) const { return standing_.Counts(now) && duty_.is_member(); }
  // The server has carried out a request that was sent at `sent`.
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result);

  // The marker that every writing script call must carry.
  const std::string& marker() const { return marker_; }
  // The same, but from OnOpened() on.
  const std::string& opened_marker() const { return opened_marker_; }
  // From Ready until the connection ends.
  bool ready() const { return ready_; }

 private:
  void UpdateEntry(const Standing::Entry& entry, bool early, BootTime sent, BootTime now);
  void BecomeReady(const Opened& opened, bool lost_data, BootTime now);
  void OnRegistrationTimer(BootTime now);
  void ScheduleRegistration(BootTime now);
  void OnAdmitted(BootTime now);
  void SendExtensions();
  absl::Duration HeartbeatInterval() const;
  void ReportReclaimed(BootTime now);
  void UpdateGrace(absl::Duration remaining, const std::string& why, BootTime now);
  void ReportGrace(const std::string& why, BootTime now);
  Effects TakeEffects() { return std::exchange(effects_, {}); }

  const absl::Duration max_lease_;
  const std::string instance_;
  bool no_grace_;
  Effects effects_;  // of the current event

  // The server.
  bool ready_ = false;
  std::optional<Opened> awaiting_replicas_;  // opened, and not ready yet
  std::string opened_marker_;
  std::string marker_;  // the same, from Ready on
  std::string repl_id_;
  bool has_replicas_ = false;
  absl::Duration greatest_max_lease_;

  // The registry entry.
  Standing standing_;
  RosterDuty duty_;
  BootTime written_at_;
  std::string entry_error_;                     // of the last write, if it was refused
  BootTime next_write_ = BootTime::Infinite();  // besides the heartbeats
  bool heartbeat_runs_ = false;
  bool admitted_ = false;  // OnAdmitted() has run since grants were last refused
  // The last reset of the replica list that it chose under this marker; 0: none.
  int64_t reset_ = 0;
  // Set by SignOff(): how long its locks may outlast it.
  std::optional<absl::Duration> signs_off_for_;

  // What has to be reclaimed.
  BootTime held_until_;  // the last end of a lease that this daemon has granted or renewed
  RecentChanges recent_changes_;
  ReclaimProgress reclaim_;
  std::string reclaimed_marker_;  // the marker under which everything has been restored
  BootTime unrestored_until_;     // the last end of a lease that could not be restored

  // The grace period.
  BootTime server_grace_until_;
  BootTime reported_grace_until_;  // BootTime(): none
};

}  // namespace holdfast::redis
