// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/roster_duty.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "src/store/redis/protocol/timing.h"

namespace holdfast::redis {
namespace {

// Most daemons have reported by then.
constexpr absl::Duration kUsualPause = absl::Seconds(3);

}  // namespace

void RosterDuty::OnNewMarker(const std::string& marker, const Status& status, absl::Duration grace,
                             BootTime now) {
  roster_.OnNewHistory(marker.substr(marker.rfind('/') + 1), now);
  const bool knows_older_daemons = std::exchange(unlisted_reset_, 0) == 0;
  may_report_ = roster_.takes_part() && grace > absl::ZeroDuration() && knows_older_daemons &&
                now >= distrusted_until_;
  if (may_report_) leases_.BeginExtending(now, now + grace);
  lost_minimum_ = std::max(
      {granted_minimum_, declaring_minimum_, status.kept_at < kept_at_ ? kept_until_ : BootTime()});
  opened_at_ = explained_at_ = now;
  explained_.clear();
}

void RosterDuty::OnEntryWritten(Status status, int64_t resets, BootTime sent, BootTime now) {
  if (now - std::exchange(written_at_, sent) > 2 * max_lease_ + PauseAfter(max_lease_))
    roster_.OnLapsed();
  if (status.response.number > 0 && resets >= unlisted_reset_) unlisted_reset_ = 0;
  has_left_grace_ =
      std::exchange(in_grace_, status.response.in_grace) && !in_grace_ && !status.response.keeps;
  may_report_ = may_report_ && in_grace_;
  kept_at_ = status.kept_at;
  kept_until_ = now + status.kept_for;
  leases_.ProtectUntil(now + status.protected_for);
  OnRead(std::move(status), sent, now);
}

void RosterDuty::OnRead(Status status, BootTime sent, BootTime now) {
  status.response.vouched = status.vouched_for > absl::ZeroDuration();
  vouched_until_ = now + status.vouched_for;
  roster_.OnResponse(std::move(status.response), std::min(sent, confirmed_), now);
  leases_.set_all_members_at(roster_.all_members_at());
}

void RosterDuty::OnDeclared(BootTime sent, BootTime now) {
  if (sent <= declares_from_) return;
  declaring_minimum_ = std::exchange(granted_minimum_, {});
  declares_from_ = now;
}

void RosterDuty::Distrust(BootTime now) {
  distrusted_until_ = now + 2 * (max_lease_ + PauseAfter(max_lease_));
}

void RosterDuty::NoteChange(const StoreRequest& request, const decltype(StoreReply::result)& result,
                            BootTime sent) {
  leases_.Note(request, result, sent);
  if (!std::holds_alternative<Granted>(result)) return;
  release_delay_ = std::max(release_delay_, std::get<AcquireOp>(request.op).release_delay);
  const absl::Duration min_hold = std::get<AcquireOp>(request.op).min_hold;
  if (min_hold > absl::ZeroDuration())
    granted_minimum_ = std::max(granted_minimum_, sent + min_hold + kClockSkew);
}

Roster::Request RosterDuty::Next(bool counts, bool reclaimed, BootTime now) const {
  const bool restored = may_report_ && reclaimed && leases_.all_extended() &&
                        now >= lost_minimum_ && opened_at_ >= distrusted_until_;
  Roster::Request request = roster_.Next(counts && !is_deaf_, restored);
  request.reads = request.reads || unlisted_reset_ != 0;
  return request;
}

absl::Duration RosterDuty::UndeclaredFor(BootTime now) const {
  // Any lock that it may still grant can end in a release delay.
  const BootTime delayed = release_delay_ > absl::ZeroDuration()
                               ? now + PauseAfter(max_lease_) + max_lease_ + release_delay_
                               : now;
  return std::max({granted_minimum_, declaring_minimum_, delayed}) - now;
}

BootTime RosterDuty::NextWrite(BootTime now) const {
  if (roster_.IsUrgent() || (has_left_grace_ && wants_seat())) return now;
  if (!may_report_) return BootTime::Infinite();
  return now + absl::Milliseconds(now - opened_at_ < kUsualPause ? 100 : 500);
}

BootTime RosterDuty::NextRead(BootTime now) const {
  if (is_member()) return BootTime::Infinite();
  return now +
         std::clamp((now - roster_.joined()) / 2, absl::Milliseconds(15), absl::Milliseconds(250));
}

absl::Duration RosterDuty::Remaining(BootTime now) const {
  if (is_member()) return absl::ZeroDuration();
  return std::max(std::min(vouched_until_, roster_.member_by()) - now, kConfirmationTime);
}

std::optional<std::string> RosterDuty::ExplainPause(const Status& status, BootTime unrestored_until,
                                                    BootTime now) {
  if (!status.response.in_grace || now - explained_at_ < kUsualPause) return std::nullopt;
  explained_at_ = now;
  std::string what;
  if (const std::optional<KeyName> name = may_report_ ? leases_.AnyUnextended() : std::nullopt) {
    what = absl::StrCat("the lease of \"", absl::CEscape(name->key.view()), "\" in namespace ",
                        name->ns, ", which this daemon could not restore");
  } else if (may_report_ && lost_minimum_ > now) {
    what = "a minimum hold or release delay that the data may lack";
  } else if (unrestored_until > now) {
    what = "a lease that this daemon could not restore";
  } else if (status.awaited == "?") {
    what =
        "locks of unknown daemons: the registry was deleted, slots have moved, or a daemon older "
        "than 0.5.0 ran";
  } else if (!status.awaited.empty()) {
    what = absl::StrCat("daemon ", status.awaited.substr(0, status.awaited.rfind('/')),
                        ", which has not restored its locks");
  }
  if (what.empty() || std::exchange(explained_, what) == what) return std::nullopt;
  return absl::StrCat("the grace period waits for ", what);
}

}  // namespace holdfast::redis
