// SPDX-License-Identifier: Apache-2.0
//
// A daemon's part in the roster (src/store/roster.h) of one Redis primary. Roster decides who is a
// member and when a grace period may end. This class decides when the daemon may report, and how
// often it asks the server.
//
// It is part of Recovery's state, and does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/failover/session_leases.h"
#include "src/store/roster.h"

namespace holdfast::redis {

class RosterDuty {
 public:
  // A roster_row (protocol/answer_words.h).
  struct Status {
    Roster::Response response;  // without `vouched`
    absl::Duration vouched_for;
    int64_t kept_at = 0;
    absl::Duration kept_for;
    absl::Duration protected_for;
    std::string awaited;
  };

  RosterDuty(absl::Duration max_lease, bool takes_part)
      : max_lease_(max_lease), roster_(max_lease, takes_part) {}

  // ---- Events
  // `grace` is zero unless a grace period runs that only the roster can end.
  void OnNewMarker(const std::string& marker, const Status& status, absl::Duration grace,
                   BootTime now);
  // `resets` counts the resets of the replica list.
  void OnEntryWritten(Status status, int64_t resets, BootTime sent, BootTime now);
  void OnRead(Status status, BootTime sent, BootTime now);
  // A call that was sent then has declared UndeclaredFor().
  void OnDeclared(BootTime sent, BootTime now);
  void OnCalled() { roster_.OnCalled(); }
  // This reset also admits daemons older than 0.5.0, so only a later roster is sure to have them.
  void OnReset(int64_t number) { unlisted_reset_ = number; }
  // It cannot hear calls, so new daemons would wait for its heartbeat. It gives up its seat.
  void OnDeaf() { is_deaf_ = true; }
  // Keys may have been granted by daemons that need no entry here, as when slots move.
  void Distrust(BootTime now);
  void NoteChange(const StoreRequest& request, const decltype(StoreReply::result)& result,
                  BootTime sent);
  // As in ServerClock.
  void set_confirmed(BootTime confirmed) { confirmed_ = confirmed; }

  // ---- What to send
  // `counts`: every replica has this daemon's entry. `reclaimed`: as in RegistryCall.
  Roster::Request Next(bool counts, bool reclaimed, BootTime now) const;
  // Until the last minimum hold ends that the server has not been told of.
  absl::Duration UndeclaredFor(BootTime now) const;
  std::vector<RenewOp> TakeExtensions() { return leases_.TakeExtensions(); }
  // When to write the entry besides the heartbeats, and when to ask for a confirmation.
  BootTime NextWrite(BootTime now) const;
  BootTime NextRead(BootTime now) const;
  // A line for the log, once for each thing that a grace period has waited for longer than usual.
  std::optional<std::string> ExplainPause(const Status& status, BootTime unrestored_until,
                                          BootTime now);

  bool is_member() const { return roster_.is_member(); }
  // The longest time until it is.
  absl::Duration Remaining(BootTime now) const;
  bool wants_seat() const { return roster_.takes_part() && !is_deaf_; }
  // Whether the running grace period takes this daemon's report.
  bool may_report() const { return may_report_; }
  const SessionLeases& leases() const { return leases_; }

 private:
  const absl::Duration max_lease_;
  Roster roster_;
  SessionLeases leases_;
  BootTime confirmed_ = BootTime::Infinite();
  BootTime opened_at_;
  BootTime written_at_;
  BootTime vouched_until_;
  bool in_grace_ = false;
  bool has_left_grace_ = false;  // with the last response
  bool is_deaf_ = false;
  bool may_report_ = false;
  int64_t unlisted_reset_ = 0;
  BootTime distrusted_until_;
  std::string explained_;
  BootTime explained_at_;

  // Minimum holds outlast their release, so no daemon restores them.
  BootTime granted_minimum_;    // the last end of those granted since `declares_from_`
  BootTime declaring_minimum_;  // the same for earlier ones; calls carry both
  BootTime declares_from_;
  absl::Duration release_delay_;  // the longest that it has granted
  int64_t kept_at_ = 0;           // as the server last reported
  BootTime kept_until_;
  BootTime lost_minimum_;  // the last end of those that the data may lack
};

}  // namespace holdfast::redis
