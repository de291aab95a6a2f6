// SPDX-License-Identifier: Apache-2.0
//
// What a daemon tells clients about its ability to serve them.
#include <gmock/gmock.h>

#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class HealthReport : public ::testing::Test {
 protected:
  static constexpr HealthStatus kServing = HealthStatus::kServing;
  static constexpr HealthStatus kPending = HealthStatus::kPending;
  static constexpr HealthStatus kImpaired = HealthStatus::kImpaired;

  static OpenSession Subscribed() {
    OpenSession open;
    open.ttl = absl::Minutes(10);
    open.reports_health = true;
    return open;
  }
  void ResumeWithAHold(uint64_t channel) {
    OpenSession open = Subscribed();
    open.session_id = "a-session-of-another-daemon";
    open.detachable = open.survives_breaks = open.resume = true;
    open.earlier_epoch = 6;
    open.epoch = OfferedEpoch(6, 1);
    open.known.push_back({{}, {"default", "k"}, kAlice, "h"});
    rig_.OpenAs(channel, open);
  }
  std::vector<HealthStatus> Reports(uint64_t channel) const {
    std::vector<HealthStatus> statuses;
    for (const Health& health : rig_.All<Health>(channel)) statuses.push_back(health.status);
    return statuses;
  }
  std::vector<HealthStatus> Probed() {
    rig_.Do(Probe{++probe_, {"default", "k"}});
    return Reports(probe_);
  }
  void PingAfter(absl::Duration time) {
    rig_.Pass(time);
    rig_.Tell(1, Ping{});
  }

  EngineRig rig_;
  uint64_t probe_ = 100;
};

TEST_F(HealthReport, OnlySessionsThatAskedLearnOfAStoreOutage) {
  rig_.OpenAs(1, Subscribed());
  rig_.Open(2);
  EXPECT_THAT(Reports(1), IsEmpty());
  rig_.Down(/*carry_out=*/false);
  rig_.OpenAs(3, Subscribed());
  rig_.Up();
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired, kServing));
  EXPECT_THAT(Reports(2), IsEmpty());
  EXPECT_THAT(Reports(3), ElementsAre(kImpaired, kServing));
}

TEST_F(HealthReport, ARenewalIsLateAfterASixthOfItsLease) {
  rig_.OpenAs(1, Subscribed());
  rig_.Take(1, rig_.MakeAcquire("k"));
  rig_.RefuseAll();
  PingAfter(absl::Seconds(14));
  EXPECT_THAT(Reports(1), IsEmpty());
  PingAfter(absl::Seconds(2));
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired));
  rig_.AcceptAll();
  rig_.Pass(absl::Milliseconds(1500));  // without a ping
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired, kServing));
}

TEST_F(HealthReport, ALateRenewalIsReportedWithoutWaitingForAPing) {
  rig_.OpenAs(1, Subscribed());
  rig_.Take(1, rig_.MakeAcquire("k"));
  PingAfter(absl::Seconds(1));
  rig_.RefuseAll();
  rig_.Pass(absl::Milliseconds(14'010));
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired));
}

TEST_F(HealthReport, AnUnreachablePartOfTheStoreImpairsOnlyTheSessionsThatNeedIt) {
  for (const uint64_t channel : {1U, 2U, 3U}) rig_.OpenAs(channel, Subscribed());
  rig_.Refuse([](const StoreRequest& r) { return std::holds_alternative<AcquireOp>(r.op); });
  rig_.Ask(2, rig_.MakeAcquire("a"));
  rig_.Pass(absl::Seconds(1));
  EXPECT_THAT(Reports(2), ElementsAre(kImpaired, kServing));

  Acquire acquire = rig_.MakeAcquire("k");
  acquire.wait = absl::Minutes(1);
  rig_.Ask(3, acquire);
  rig_.Ask(1, acquire);  // behind the other, so no request of its own fails
  PingAfter(absl::Seconds(3));
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired));
  EXPECT_THAT(Reports(3), ElementsAre(kImpaired));
  EXPECT_EQ(Reports(2).size(), 2);
  EXPECT_THAT(Probed(), ElementsAre(kPending, kImpaired));
}

TEST_F(HealthReport, ASessionIsImpairedForAsLongAsItsReleaseIsRefused) {
  rig_.OpenAs(1, Subscribed());
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k"));
  rig_.RefuseAll();
  rig_.GiveUp(1, grant);
  PingAfter(absl::Seconds(9));
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired));
  rig_.AcceptAll();
  rig_.Pass(absl::Seconds(3));
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired, kServing));
}

TEST_F(HealthReport, ALeaseThatEndsAtItsMaxHoldIsNotLate) {
  rig_.OpenAs(1, Subscribed());
  Acquire acquire = rig_.MakeAcquire("k");
  acquire.max_hold = absl::Seconds(45);
  rig_.Take(1, acquire);
  for (int i = 0; i < 44; ++i) PingAfter(absl::Seconds(1));
  EXPECT_THAT(Reports(1), IsEmpty());
}

TEST_F(HealthReport, AWaiterLearnsOfASilentStoreBeforeItCountsAsDown) {
  rig_.OpenAs(1, Subscribed());
  PingAfter(absl::Minutes(1));  // an idle store is not silent
  rig_.HoldUp();
  Acquire acquire = rig_.MakeAcquire("k");
  acquire.wait = absl::Minutes(1);
  rig_.Ask(1, acquire);
  PingAfter(absl::Seconds(4));
  EXPECT_THAT(Reports(1), IsEmpty());
  rig_.Pass(absl::Seconds(1));
  EXPECT_THAT(Reports(1), ElementsAre(kImpaired));
  EXPECT_THAT(Probed(), ElementsAre(kImpaired));
}

TEST_F(HealthReport, AResumeReportsProgressUntilItIsAnswered) {
  rig_.HoldUp();
  ResumeWithAHold(1);
  rig_.Pass(absl::Seconds(1));
  EXPECT_THAT(Reports(1), ElementsAre(kPending, kPending, kImpaired));
  rig_.LetGo();
  ASSERT_TRUE(rig_.Find<SessionOpened>(1).has_value());
  rig_.Pass(absl::Seconds(5));
  EXPECT_EQ(Reports(1).size(), 3);
}

TEST_F(HealthReport, AProbeIsServedOnlyAfterTheStoreHasResponded) {
  rig_.HoldUp();
  EXPECT_THAT(Probed(), ElementsAre(kPending));
  rig_.LetGo();
  EXPECT_THAT(Reports(probe_), ElementsAre(kPending, kServing));
  rig_.RefuseAll();
  EXPECT_THAT(Probed(), ElementsAre(kPending, kImpaired));
}

TEST_F(HealthReport, ADaemonOnAnotherStoreDrawsNoHolders) {
  rig_.Do(Probe{.channel = 1, .name = {"default", "k"}, .from_other_store = true});
  EXPECT_THAT(Reports(1), ElementsAre(kPending, kImpaired));
  rig_.Take(9, rig_.MakeAcquire("k"));  // it is the same store under another id
  rig_.Do(Probe{.channel = 2, .name = {"default", "k"}, .from_other_store = true});
  EXPECT_THAT(Reports(2), ElementsAre(kPending, kServing));
}

TEST_F(HealthReport, AProbeWithoutAValidKeyReadsAnother) {
  rig_.Do(Probe{1, {"default", ""}});
  EXPECT_THAT(Reports(1), ElementsAre(kPending, kServing));
}

TEST_F(HealthReport, ADaemonThatHasJustRegainedItsStoreDrawsNoClients) {
  rig_.Down(/*carry_out=*/false);
  EXPECT_THAT(Probed(), ElementsAre(kImpaired));
  rig_.Pass(absl::Seconds(10));
  rig_.Up();
  EXPECT_THAT(Probed(), ElementsAre(kPending, kImpaired));
  rig_.Pass(absl::Seconds(2));
  EXPECT_THAT(Probed(), ElementsAre(kPending, kServing));
}

TEST_F(HealthReport, ADaemonWhoseStoreOnlyReadsDrawsNoClients) {
  rig_.Refuse([](const StoreRequest& r) { return !std::holds_alternative<InspectOp>(r.op); });
  ResumeWithAHold(1);
  EXPECT_THAT(Probed(), ElementsAre(kPending, kImpaired));
}

TEST_F(HealthReport, ADrainingDaemonRefusesProbes) {
  rig_.OpenAs(1, Subscribed());
  rig_.Take(1, rig_.MakeAcquire("k"));
  rig_.Do(Drain{rig_.now(), absl::Seconds(30)});
  EXPECT_THAT(Probed(), IsEmpty());
  EXPECT_EQ(ReasonOf(rig_.Find<EndStream>(probe_).value_or(EndStream()).status), Reason::kDraining);
}

}  // namespace
}  // namespace holdfast::engine
