// SPDX-License-Identifier: Apache-2.0
//
// Decides whether this daemon may grant and renew locks on a Redis primary.
//
// The registry is the stored list of daemons that may hold locks. A promoted replica ends its grace
// period early once every daemon in its copy of the registry has reclaimed, so it would not wait
// for a daemon whose entry it lacks. A daemon therefore grants nothing until each replica whose
// data may count as recent has its entry, or until the entry is older than the longest lease. If a
// replica stays away, another daemon whose entry it has can shorten that wait by resetting the list
// of replicas (docs/internals/store-internals.md, "Failover"; tests/model checks the rule).
//
// A daemon that has not written its entry for a while counts as paused (protocol/timing.h), and has
// to wait again.
//
// It is part of Recovery's state, and does no I/O.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/store/redis/net/server_info.h"
#include "src/store/redis/protocol/timing.h"

namespace holdfast::redis {

class Standing {
 public:
  // What the server returned when it wrote the entry.
  struct Entry {
    bool new_opening = false;  // the marker (recovery.h) is new, so earlier writes may be gone
    bool up_to_date = false;   // the entry was there, and as new as the data
    absl::Duration blind;      // for this long, unlisted replicas may have recent data
    std::vector<std::string> replicas;  // those that were listed lately, by address and port
    absl::Duration max_lease = {};      // the greatest --max-lease among the daemons
    absl::Duration announcing = {};     // until the others have read it, if this daemon raised it
    absl::Duration known_lease = {};    // the greatest that all of them know until then
    int64_t connected = 0;              // how many replicas are connected
    int64_t resets = 0;                 // how often the list of replicas has been reset
    int64_t reset_wanted = 0;           // the number of the reset that some daemon waits for
  };

  explicit Standing(absl::Duration max_lease) : pause_(PauseAfter(max_lease)), span_(max_lease) {}

  void OnWritten(const Entry& entry, BootTime sent);
  // `server` is from an INFO that was sent after the entry was written.
  void OnReplicas(const ServerInfo& server, BootTime now);
  // Ends the waits whose time has passed.
  void Settle(BootTime now);
  // The connection has ended, so another server may respond next.
  void OnLeft();
  // A wait for replicas is over only if the server was still the only primary at its end.
  void set_confirmed(BootTime confirmed) { confirmed_ = confirmed; }
  BootTime confirmed() const { return confirmed_; }

  // Whether keys may be granted.
  bool Counts(BootTime now) const { return counts_ && !HasPaused(now); }
  // Whether holds may be renewed. That needs less than a grant: once the replicas have had a
  // daemon's entry, every replica of the servers that it used keeps the entry, unless the daemon
  // pauses.
  bool IsKnown(BootTime now) const { return known_ && !HasPaused(now); }
  // Whether `lease` could outlast a grace period that another daemon starts, because that one has
  // not read this daemon's raised max lease yet.
  bool IsTooLong(absl::Duration lease, BootTime now) const {
    return !has_counted_ && IsAnnouncing(now) && lease > known_lease_;
  }
  // The longest time until Counts() is true, if no further fault occurs.
  absl::Duration Remaining(BootTime now) const;
  // Whether other daemons may not have read this daemon's greater --max-lease yet.
  bool IsAnnouncing(BootTime now) const { return now < announced_; }
  bool waits_for_replicas() const { return !counts_ && !missing_.empty(); }
  // The number of the reset that would end this daemon's wait; 0 if it needs none.
  int64_t WantedReset(BootTime now) const { return counts_ || AllHaveIt(now) ? 0 : resets_ + 1; }

 private:
  bool HasPaused(BootTime now) const { return now > written_ + pause_; }
  bool AllHaveIt(BootTime now) const {
    return missing_.empty() && (known_ || std::min(now, confirmed_) >= blind_until_);
  }

  const absl::Duration pause_;
  absl::Duration span_;         // the greatest max lease among the daemons
  BootTime announced_;          // when the other daemons will have read this daemon's --max-lease
  absl::Duration known_lease_;  // the greatest --max-lease that all of them know until then
  BootTime confirmed_ = BootTime::Infinite();
  bool counts_ = false;
  // Whether Counts() has been true since the last pause. Longer leases may then be in use, and
  // their holders have to keep them when a loss of data makes the daemon announce its --max-lease
  // again.
  bool has_counted_ = false;
  bool known_ = false;
  BootTime written_;      // when the last write of the entry was sent
  BootTime since_;        // since then the entry has been written without a pause
  BootTime blind_until_;  // until then, replicas that are not listed may have recent data
  std::vector<std::string> missing_;  // replicas that may lack the entry
  int64_t resets_ = 0;                // at `since_`
  int64_t offset_ = 0;  // a replica at this replication offset has the entry; 0: not known yet
};

}  // namespace holdfast::redis
