// SPDX-License-Identifier: Apache-2.0
//
// A daemon's part in the roster (src/store/roster.h) on PostgreSQL: which calls of sql/roster.sql
// it makes, and when. Its report is its registration, so the server counts the reports.
//
// It has no connection and no clock.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "src/store/postgres/registration.h"
#include "src/store/postgres/statement.h"
#include "src/store/roster.h"

namespace holdfast::postgres {

class RosterDuty {
 public:
  // `registration` outlives it.
  RosterDuty(Registration* registration, absl::Duration max_lease, bool takes_part)
      : registration_(*registration),
        term_(Roster::TermOf(max_lease)),
        roster_(max_lease, takes_part) {}

  // A new connection has registered.
  void OnRegistered(BootTime now);
  // When to make the next call. Infinite while one is in flight.
  BootTime NextCall() const;
  Statement TakeCall(const std::string& schema, int64_t unix_ms, BootTime now);
  // Returns a line for the log, once for each daemon that a grace period waits for.
  std::optional<std::string> OnResponse(const Rows& row, BootTime now);
  void OnFailure(BootTime now) { next_call_ = now + IdleInterval(); }

  bool is_keeper() const { return is_keeper_; }
  // Until when it may not grant unless it is confirmed; BootTime() for a member.
  BootTime unconfirmed_until() const { return unconfirmed_until_; }

 private:
  absl::Duration IdleInterval() const;

  Registration& registration_;
  const absl::Duration term_;
  Roster roster_;
  int64_t incarnation_ = 0;
  int64_t lost_incarnation_ = 0;
  int64_t joined_ = 0;
  std::optional<int64_t>
      read_join_;  // the last join, while others may wait for this daemon to read it
  BootTime registered_at_;
  BootTime sent_;
  BootTime next_call_ = BootTime::Infinite();
  BootTime unconfirmed_until_;
  bool is_keeper_ = false;
  std::string awaited_;
};

}  // namespace holdfast::postgres
