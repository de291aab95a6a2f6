// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/roster_duty.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/postgres/schema.h"

namespace holdfast::postgres {
namespace {

constexpr absl::Duration kShortestInterval = absl::Milliseconds(20);
constexpr absl::Duration kWaitingInterval = absl::Milliseconds(250);
// Most daemons have registered by then.
constexpr absl::Duration kUsualPause = absl::Seconds(3);

}  // namespace

void RosterDuty::OnRegistered(BootTime now) {
  if (registration_.incarnation != incarnation_) {
    lost_incarnation_ = std::exchange(incarnation_, registration_.incarnation);
    roster_.OnNewHistory(absl::StrCat(incarnation_), now);
  }
  if (std::exchange(joined_, registration_.joined) != registration_.joined) roster_.OnLapsed();
  registered_at_ = now;
  next_call_ = BootTime::Infinite();
  unconfirmed_until_ = BootTime();
}

absl::Duration RosterDuty::IdleInterval() const {
  return (roster_.takes_part() ? term_ : Roster::kLongestTerm) / 4;
}

BootTime RosterDuty::NextCall() const {
  const bool has_new_join = read_join_.has_value() && registration_.last_join > *read_join_;
  return has_new_join && !next_call_.is_infinite() ? sent_ : next_call_;
}

Statement RosterDuty::TakeCall(const std::string& schema, int64_t unix_ms, BootTime now) {
  sent_ = now;
  next_call_ = BootTime::Infinite();
  read_join_.reset();
  const Roster::Request request = roster_.Next(/*may_keep=*/true, /*restored=*/true);
  const absl::Duration term = absl::Ceil(term_, absl::Milliseconds(1));
  return Statement(
      InSchema(CallText("holdfast.sync_daemon_roster", /*inputs=*/7, /*outputs=*/9), schema),
      registration_.daemon, incarnation_, registration_.acked, unix_ms,
      request.keeps ? absl::ToInt64Milliseconds(term) : 0, request.confirms,
      roster_.vouches() ? lost_incarnation_ : 0);
}

std::optional<std::string> RosterDuty::OnResponse(const Rows& row, BootTime now) {
  const bool was_member = roster_.is_member();
  const bool in_grace = row.Bool("in_grace");
  const bool keeps = row.Bool("keeps");
  const int64_t seats = row.Int("seats");
  // The next registration compares it with the server's, which is what a confirmation promises.
  const int64_t last_join = registration_.last_join = row.Int("last_join");
  roster_.OnResponse({.in_grace = in_grace,
                      .wanted = last_join,
                      .confirmed = row.Int("confirmed"),
                      .vouched = seats >= 2,
                      .number = in_grace ? 0 : last_join,
                      .keeps = keeps},
                     sent_, now);
  is_keeper_ = keeps || (is_keeper_ && row.Bool("busy"));
  if (keeps || seats > 0) read_join_ = last_join;
  unconfirmed_until_ = roster_.is_member() ? BootTime() : roster_.member_by();

  const absl::Duration backoff = std::max((now - registered_at_) / 2, kShortestInterval);
  absl::Duration interval = IdleInterval();
  if (row.Bool("busy")) {
    interval = kShortestInterval;
  } else if (!roster_.is_member()) {
    interval = std::min(backoff, kWaitingInterval);
  } else if ((!was_member && roster_.takes_part()) || roster_.IsUrgent()) {
    interval = absl::ZeroDuration();
  } else if (in_grace || (!keeps && seats > 0)) {
    interval = std::min(backoff, interval);
  }
  next_call_ = now + interval;

  const std::string awaited = now - registered_at_ < kUsualPause ? "" : row.Bytes("awaited");
  if (awaited.empty() || std::exchange(awaited_, awaited) == awaited) return std::nullopt;
  return absl::StrCat("the grace period waits for ", awaited);
}

}  // namespace holdfast::postgres
