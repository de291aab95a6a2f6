// SPDX-License-Identifier: Apache-2.0
//
// When a grace period ends for daemons that did not see it begin.
#include "src/store/versioned/grace_record.h"

#include <gtest/gtest.h>

#include <deque>

#include "tests/support/fake_clocks.h"
#include "tests/support/local_service.h"

namespace holdfast::versioned {
namespace {

constexpr absl::Duration kGrace = absl::Seconds(60);

class GraceDaemon final : public testing::LocalService, private ServiceListener {
 public:
  GraceDaemon(std::shared_ptr<testing::LocalRecords> records, const Clock* clock)
      : LocalService(std::move(records), nullptr), grace(this, clock, nullptr, kGrace, [] {}) {
    EXPECT_TRUE(Start(this).ok());
  }

  GraceRecord grace;

 private:
  void OnQueued(Queue /*queue*/) override {}
  void OnServiceUp(const std::string& /*detail*/) override {
    grace.Watch([] {});
  }
  void OnRecordChanged(const KeyName& name, Snapshot now) override {
    grace.OnRecordChanged(name, now);
  }
  void OnServiceDown(const std::string& /*detail*/) override {}
  void OnNews(std::string /*news*/, int64_t /*revision*/) override {}
  void OnNewsMissed() override {}
  void OnAudience(bool /*listening*/) override {}
};

class GraceRecordTest : public ::testing::Test {
 protected:
  GraceRecordTest() {
    records_->now = [this] { return clock_.now; };
  }

  GraceDaemon& Add(bool noticed_loss) {
    GraceDaemon& daemon = daemons_.emplace_back(records_, &clock_);
    if (noticed_loss) daemon.grace.NoteLoss();
    return daemon;
  }
  static void Run(GraceDaemon& daemon, int steps) {
    for (int step = 0; step < steps; ++step) {
      step % 2 == 0 ? void(daemon.CarryOutSome(1)) : void(daemon.AnswerSome(1));
    }
  }
  void RunAll() {
    for (int round = 0; round < 30; ++round) {
      for (GraceDaemon& one : daemons_) Run(one, 2);
    }
  }
  GraceRecord& Start(bool noticed_loss = false) {
    GraceDaemon& daemon = Add(noticed_loss);
    RunAll();
    return daemon.grace;
  }
  void StopAllFor(absl::Duration span) {
    records_->services.clear();
    daemons_.clear();
    clock_.now = clock_.now + span;
  }

  testing::FakeClock clock_;
  const std::shared_ptr<testing::LocalRecords> records_ = std::make_shared<testing::LocalRecords>();
  std::deque<GraceDaemon> daemons_;
};

TEST_F(GraceRecordTest, ItEndsAtTheSameTimeForEachLaterDaemonAndLeavesNothing) {
  const BootTime end = Start(/*noticed_loss=*/true).until();
  for (int i = 0; i < 5; ++i) {
    StopAllFor(absl::Seconds(11));
    EXPECT_EQ(Start().until(), end);
  }
  StopAllFor(absl::Seconds(11));
  EXPECT_EQ(Start().until(), BootTime());
  EXPECT_TRUE(records_->records.empty());
}

TEST_F(GraceRecordTest, AnUnknownAgeShortensNothing) {
  Start(/*noticed_loss=*/true);
  StopAllFor(2 * kGrace);
  records_->known_age = [](absl::Duration) { return absl::ZeroDuration(); };
  EXPECT_EQ(Start().until(), clock_.now + kGrace);
}

// As when a backup is restored that was made in a grace period.
TEST_F(GraceRecordTest, ASecondLossStartsItAgainAlsoForADaemonThatHasReadTheOldStart) {
  Start(/*noticed_loss=*/true);
  StopAllFor(absl::Seconds(50));
  const GraceRecord& newcomer = Start();
  const BootTime end = clock_.now + kGrace;
  EXPECT_EQ(Start(/*noticed_loss=*/true).until(), end);
  EXPECT_EQ(newcomer.until(), end);
  StopAllFor(absl::Seconds(50));
  EXPECT_EQ(Start().until(), end);
}

TEST_F(GraceRecordTest, ANewcomerThatTrustsARestoredStartCannotEndItForOneThatSawTheLoss) {
  for (int lead = 0; lead < 20; ++lead) {
    SCOPED_TRACE(lead);
    Start(/*noticed_loss=*/true);
    StopAllFor(2 * kGrace);
    const BootTime end = clock_.now + kGrace;
    GraceDaemon& witness = Add(/*noticed_loss=*/true);
    Run(witness, lead);
    GraceDaemon& newcomer = Add(/*noticed_loss=*/false);
    Run(newcomer, 40);
    RunAll();
    EXPECT_EQ(witness.grace.until(), end);
    EXPECT_EQ(newcomer.grace.until(), end);
    StopAllFor(2 * kGrace);
  }
}

// As when a daemon of 0.3.0 has ended one grace period and begun another.
TEST_F(GraceRecordTest, TheStartOfAnEarlierOneIsIgnored) {
  Start(/*noticed_loss=*/true);
  StopAllFor(2 * kGrace);
  records_->records[GraceRecordName()] = {"60000", ++records_->revision, clock_.now};
  const BootTime end = clock_.now + kGrace;
  EXPECT_EQ(Start().until(), end);
  StopAllFor(absl::Seconds(50));
  EXPECT_EQ(Start().until(), end);
}

}  // namespace
}  // namespace holdfast::versioned
