// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/recovery.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace holdfast::redis {
namespace {

bool HasReady(const Recovery::Effects& effects) {
  return std::ranges::any_of(effects, [](const Recovery::Effect& effect) {
    return std::holds_alternative<Recovery::Ready>(effect);
  });
}

TEST(RecoveryTest, OnlyAStartingDaemonWaitsForItsConfirmation) {
  uint64_t last_repeat_id = kFirstRepeatId;
  Recovery recovery({.max_lease = absl::Minutes(1),
                     .no_grace = false,
                     .uses_roster = true,
                     .daemon_id = "a",
                     .instance = 1},
                    &last_repeat_id);
  const BootTime now = BootTime() + absl::Hours(1);
  Recovery::Opened unconfirmed;
  unconfirmed.marker = "marker";
  unconfirmed.entry.max_lease = absl::Minutes(1);
  unconfirmed.roster.response.wanted = 1;
  unconfirmed.roster.vouched_for = absl::Seconds(20);
  unconfirmed.sent = now;
  EXPECT_FALSE(HasReady(recovery.OnOpened(unconfirmed, now)));
  EXPECT_TRUE(HasReady(recovery.OnTimer(Recovery::Timer::kReplicaWait, now)));

  EXPECT_FALSE(HasReady(recovery.OnDisconnected()));
  EXPECT_TRUE(HasReady(recovery.OnOpened(unconfirmed, now)));
  AcquireOp acquire;
  acquire.hold.session = "session";
  EXPECT_TRUE(recovery.Refusal({1, acquire}, now).has_value());
  acquire.operation = operation::TakeOver();
  EXPECT_FALSE(recovery.Refusal({2, acquire}, now).has_value());
}

// The report of a keeper that has renewed its seat just before a loss of data.
std::string ReportAfterSeat(absl::Duration unconfirmed_for) {
  const BootTime now = BootTime() + absl::Hours(1);
  RosterDuty duty(absl::Minutes(1), /*takes_part=*/true);
  duty.set_confirmed(now - unconfirmed_for);
  RosterDuty::Status status;
  status.response = {.number = 1, .keeps = true};
  duty.OnNewMarker("old", status, absl::ZeroDuration(), now);
  duty.OnEntryWritten(status, /*resets=*/0, now, now);
  status.response = {.in_grace = true};
  duty.OnNewMarker("new", status, absl::Minutes(1), now);
  duty.OnEntryWritten(status, /*resets=*/0, now, now);
  return duty.Next(/*counts=*/true, /*reclaimed=*/true, now).report;
}

TEST(RosterDutyTest, ASeatOnAPrimaryThatMayBeReplacedDoesNotVouch) {
  EXPECT_EQ(ReportAfterSeat(absl::Seconds(1)), "old,1,1");
  EXPECT_EQ(ReportAfterSeat(Roster::kLongestTerm), "old,1,0");
}

TEST(RosterDutyTest, ADaemonNeedsNoConfirmationOnceTheSeatsHaveExpired) {
  const BootTime now = BootTime() + absl::Hours(1);
  RosterDuty duty(absl::Minutes(1), /*takes_part=*/true);
  RosterDuty::Status status;
  status.response.wanted = 1;
  status.vouched_for = absl::Seconds(1);
  duty.OnRead(status, now, now);
  EXPECT_FALSE(duty.is_member());
  status.vouched_for = absl::ZeroDuration();
  duty.OnRead(status, now + absl::Seconds(1), now + absl::Seconds(1));
  EXPECT_TRUE(duty.is_member());
}

}  // namespace
}  // namespace holdfast::redis
