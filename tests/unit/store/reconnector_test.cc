// SPDX-License-Identifier: Apache-2.0
#include "src/store/reconnector.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "tests/support/fake_clocks.h"

namespace holdfast {
namespace {

using absl::Seconds;

class ReconnectorTest : public ::testing::Test, public Reconnector::Link {
 protected:
  class SteppedAlarm final : public Alarm {
   public:
    explicit SteppedAlarm(ReconnectorTest* test) : test_(*test) {}
    void Set(absl::Duration after) override { test_.rings_at_ = test_.clock_.now + after; }

   private:
    ReconnectorTest& test_;
  };

  void SetUp() override {
    reconnector_.Start();
    Pass(absl::ZeroDuration());
  }

  void Connect(size_t turn) override {
    turns_.push_back(turn);
    waiting_since_ = clock_.now;
  }
  std::optional<BootTime> WaitingSince() override { return waiting_since_; }
  void GiveUp(absl::Duration /*waited*/) override { reconnector_.Ended(); }
  std::shared_ptr<void> Probe(size_t /*turn*/, std::function<void()> answered) override {
    auto probe = std::make_shared<std::function<void()>>(std::move(answered));
    probe_ = probe;
    return probe;
  }

  void Pass(absl::Duration time) {
    const BootTime end = clock_.now + time;
    while (rings_at_ <= end) {
      clock_.now = std::exchange(rings_at_, BootTime::Infinite());
      ring_();
    }
    clock_.now = end;
  }

  testing::FakeClock clock_;
  std::function<void()> ring_;
  BootTime rings_at_ = BootTime::Infinite();
  std::optional<BootTime> waiting_since_;
  std::vector<size_t> turns_;
  std::weak_ptr<std::function<void()>> probe_;
  Reconnector reconnector_{
      {.response_timeout = ResponseTimeout(Seconds(60)), .random = [] { return 0; }},
      [this](std::function<void()> ring) {
        ring_ = std::move(ring);
        return std::make_unique<SteppedAlarm>(this);
      },
      clock_,
      this};
};

TEST_F(ReconnectorTest, WaitsAFifthOfTheLeaseAndLittleLonger) {
  Pass(Seconds(12));
  EXPECT_EQ(turns_.size(), 1);
  Pass(Seconds(2));
  EXPECT_EQ(turns_, (std::vector<size_t>{0, 1}));
}

TEST_F(ReconnectorTest, MovesToTheServerThatAnsweredAProbe) {
  Pass(Seconds(2.6));
  (*probe_.lock())();
  Pass(Seconds(0.5));
  EXPECT_EQ(turns_, (std::vector<size_t>{0, 2}));
}

TEST_F(ReconnectorTest, StaysIfTheResponseComesWithTheProbesAnswer) {
  Pass(Seconds(1.6));
  (*probe_.lock())();
  waiting_since_.reset();
  Pass(Seconds(20));
  EXPECT_EQ(turns_.size(), 1);
  EXPECT_TRUE(probe_.expired());
}

TEST_F(ReconnectorTest, StaysIfTheProbeIsSlowToo) {
  Pass(Seconds(5.2));
  (*probe_.lock())();
  Pass(Seconds(1));
  EXPECT_EQ(turns_.size(), 1);
}

TEST_F(ReconnectorTest, GivesASlowHandshakeMoreTimeOnlyUntilItSucceeds) {
  Pass(Seconds(14 + 45));
  EXPECT_EQ(turns_.size(), 2);
  reconnector_.Healthy();
  EXPECT_EQ(reconnector_.timeout(), Seconds(13));
}

}  // namespace
}  // namespace holdfast
