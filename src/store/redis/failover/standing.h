// SPDX-License-Identifier: Apache-2.0
//
// Decides whether this daemon instance may grant and renew locks. A promoted replica ends its grace
// period early once every daemon in its registry has reclaimed. So a daemon grants nothing until
// each replica whose data may count as recent has its entry (docs/internals/store-internals.md,
// "Failover"; tests/model checks the rule). If a replica stays away, another daemon that it knows
// can reset the replica list instead.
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
    bool new_opening = false;           // the marker is new, so earlier writes may be gone
    bool up_to_date = false;            // the entry was there, and as new as the data
    absl::Duration blind;               // for this long, unlisted replicas may have recent data
    std::vector<std::string> replicas;  // those that were listed lately, by address and port
    absl::Duration max_lease = {};      // the greatest among the daemons
    absl::Duration announcing = {};     // until the others have read it, if this daemon raised it
    absl::Duration known_lease = {};    // the greatest that all of them know until then
    int64_t connected = 0;              // replicas
    int64_t resets = 0;                 // of the list of replicas, so far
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

  // Whether keys may be granted.
  bool Counts(BootTime now) const { return counts_ && !HasPaused(now); }
  // Whether holds may be renewed. A daemon that was known and has never paused stays known to every
  // replica of the servers that it used.
  bool IsKnown(BootTime now) const { return known_ && !HasPaused(now); }
  // Whether `lease` could outlast a grace period that another daemon starts, because that one has
  // not read this daemon's raised max lease yet.
  bool IsTooLong(absl::Duration lease, BootTime now) const {
    return !has_counted_ && IsAnnouncing(now) && lease > known_lease_;
  }
  // The longest time until Counts() is true, if no further fault occurs.
  absl::Duration Remaining(BootTime now) const;
  bool IsAnnouncing(BootTime now) const { return now < announced_; }
  bool waits_for_replicas() const { return !counts_ && !missing_.empty(); }
  // The number of the reset that would end this daemon's wait; 0 if it needs none.
  int64_t WantedReset(BootTime now) const { return counts_ || AllHaveIt(now) ? 0 : resets_ + 1; }

 private:
  bool HasPaused(BootTime now) const { return now > written_ + pause_; }
  bool AllHaveIt(BootTime now) const { return missing_.empty() && (known_ || now >= blind_until_); }

  const absl::Duration pause_;
  absl::Duration span_;  // the greatest max lease among the daemons
  BootTime announced_;
  absl::Duration known_lease_;
  bool counts_ = false;
  // Since the last pause. Longer leases may then be in use, and their holders have to keep them
  // when a loss of data makes the daemon announce its value again.
  bool has_counted_ = false;
  bool known_ = false;
  BootTime written_;  // of the last write
  BootTime since_;    // since then the entry has been written without a pause
  BootTime blind_until_;
  std::vector<std::string> missing_;  // replicas that may lack the entry
  int64_t resets_ = 0;                // at `since_`
  int64_t offset_ = 0;                // of a replica that has it; 0: not known yet
};

}  // namespace holdfast::redis
