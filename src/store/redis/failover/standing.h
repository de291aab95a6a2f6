// SPDX-License-Identifier: Apache-2.0
//
// Whether this life of the daemon is known wherever it would be missed: a grace period may end
// early on a promoted server once every daemon that its data knows has reclaimed, so nothing is
// granted before each replica whose data may count as fresh has the daemon's entry
// (docs/store-internals.md, "Failover"; tests/model is the proof). If a replica stays away, another
// daemon that it knows can reset the list of replicas instead.
//
// Pure: no connection, no clock.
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
  // What the server said as it wrote the entry.
  struct Entry {
    bool new_opening = false;           // of a grace period: what was written before may be gone
    bool up_to_date = false;            // it was there, and as new as the data
    absl::Duration blind;               // replicas may have fresh data that are not among these:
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
  // After the entry was written the server has said so of itself and its replicas.
  void OnReplicas(const ServerInfo& server, BootTime now);
  // Some of it only takes time.
  void Settle(BootTime now);
  // Another server may answer from now on.
  void OnLeft();

  // Whether keys may be granted.
  bool Counts(BootTime now) const { return counts_ && !HasPaused(now); }
  // Whether holds may be renewed: who was known and has never paused is known wherever he was.
  bool IsKnown(BootTime now) const { return known_ && !HasPaused(now); }
  // Whether `lease` could outlast a grace period that another daemon starts, because that one has
  // not read this daemon's raised max lease yet.
  bool IsTooLong(absl::Duration lease, BootTime now) const {
    return !has_counted_ && IsAnnouncing(now) && lease > known_lease_;
  }
  // Until it counts at the latest, if nothing goes wrong.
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
  BootTime written_;  // last
  BootTime since_;    // the entry has been there without a pause
  BootTime blind_until_;
  std::vector<std::string> missing_;  // replicas that may lack the entry
  int64_t resets_ = 0;                // at `since_`
  int64_t offset_ = 0;                // of a replica that has it; 0: not known yet
};

}  // namespace holdfast::redis
