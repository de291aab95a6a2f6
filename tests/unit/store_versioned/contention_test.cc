// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/contention.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

namespace holdfast::versioned {
namespace {

// A batch of one renewal, on a key whose record has a pause.
class RenewalInPause : public ::testing::Test {
 protected:
  void SetUp() override {
    table::HoldRecord hold;
    hold.hold_id = "hold";
    hold.deadline = start_ + lease_;
    state_.record.emplace().holds.Add(std::move(hold));
    state_.paused_until = start_ + kLongestPause;
    RenewOp renew;
    renew.hold.hold_id = "hold";
    renew.lease = lease_;
    requests_.push_back({.request = {.id = 1, .op = renew}});
  }

  // How long the batch waits if it is ready at `elapsed`.
  absl::Duration WaitAt(absl::Duration elapsed) {
    const Contention::Write write{.requests = requests_,
                                  .before = state_,
                                  .result = result_,
                                  .daemon = "own",
                                  .round_trip = round_trip_,
                                  .lease_lag = lease_lag_};
    const BootTime now = start_ + elapsed;
    const BootTime until = contention_.DelayOf(write, now, /*random=*/0).until;
    return until > now ? until - now : absl::ZeroDuration();
  }

  const BootTime start_ = BootTime() + absl::Hours(1);
  const absl::Duration lease_ = absl::Seconds(4);
  absl::Duration round_trip_;
  absl::Duration lease_lag_;
  KeyState state_;
  BatchResult result_;
  std::vector<QueuedRequest> requests_;
  Contention contention_;
};

TEST_F(RenewalInPause, WaitsForAQuarterOfItsLeaseEvenIfThePauseIsLonger) {
  EXPECT_EQ(WaitAt(absl::ZeroDuration()), absl::Seconds(1));
  EXPECT_EQ(WaitAt(absl::Seconds(1)), absl::ZeroDuration());
}

TEST_F(RenewalInPause, CountsItsWaitsForSeveralPausesTogether) {
  state_.paused_until = start_ + absl::Milliseconds(600);
  EXPECT_EQ(WaitAt(absl::ZeroDuration()), absl::Milliseconds(600));
  state_.paused_until = start_ + absl::Milliseconds(1200);
  EXPECT_EQ(WaitAt(absl::Milliseconds(600)), absl::Milliseconds(400));
}

TEST_F(RenewalInPause, KeepsTimeForASlowGrantAndForItsRoundTrips) {
  lease_lag_ = absl::Seconds(2);
  round_trip_ = absl::Milliseconds(100);
  EXPECT_EQ(WaitAt(absl::ZeroDuration()), absl::Milliseconds(200));
}

TEST_F(RenewalInPause, OfADistantDaemonStopsWaitingSoonAfterAConflict) {
  round_trip_ = absl::Milliseconds(100);
  contention_.NoteConflict(start_);
  EXPECT_GT(WaitAt(2 * round_trip_), absl::ZeroDuration());
  EXPECT_EQ(WaitAt(3 * round_trip_), absl::ZeroDuration());
}

TEST_F(RenewalInPause, OfANearDaemonKeepsWaitingAfterAConflict) {
  round_trip_ = absl::Milliseconds(2);
  contention_.NoteConflict(start_);
  EXPECT_GT(WaitAt(absl::Milliseconds(300)), absl::ZeroDuration());
}

}  // namespace
}  // namespace holdfast::versioned
