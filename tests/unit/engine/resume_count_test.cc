// SPDX-License-Identifier: Apache-2.0
//
// A command that runs at two daemons changes the hold's count once, also if the store loses data.
#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

class ResumeCount : public ResumeElsewhere {
 protected:
  static constexpr uint64_t kEpoch = 6;
  static constexpr uint64_t kLaterEpoch = 100;

  static KeyName Name() { return {"default", "k"}; }
  Acquire WithId(const std::string& command_id) {
    Acquire acquire = rig_.MakeAcquire("k", kAlice);
    acquire.command_id = command_id;
    return acquire;
  }
  table::KeyRecord Snapshot() { return *rig_.table().Find(Name()); }
  void FailOverTo(std::optional<table::KeyRecord> replica) {
    rig_.table().Restore(Name(), std::move(replica));
    rig_.table().SetGrace(rig_.now() + absl::Seconds(60));
    rig_.engine().OnStoreEvent({StoreEvent::Kind::kForgot, {}, {}, ""}, rig_.now());
    rig_.Pass(absl::Milliseconds(1));
  }
  uint32_t StoredCount() { return Snapshot().holds[0].count; }

  // The session arrives with a count of 2. The response to its re-entry "c2" was lost.
  void ArriveAfterReentry() {
    TakeElsewhere("k", kEpoch, "ac1");
    TakeElsewhere("k", kEpoch, "ac2");
    TakeUp(1, kEpoch, {Known("k")}, /*sends_again=*/false);
  }

  // This daemon refuses the re-entry "c2". An abandoned attempt then runs it at another daemon.
  Grant RefuseReentryThatRunsElsewhere() {
    TakeElsewhere("k", kEpoch, "ac1");
    Grant kept = TakeUp(1, kEpoch, {Known("k")}).kept.at(0);
    rig_.RefuseAll();
    EXPECT_EQ(rig_.Refused(1, rig_.Ask(1, WithId("c2"))), Reason::kStoreRefused);
    rig_.AcceptAll();
    rig_.Pass(absl::Seconds(1));
    EXPECT_EQ(TakeElsewhere("k", TentativeEpoch(kEpoch), "ac2").hold_count, 2);
    return kept;
  }
};

TEST_F(ResumeCount, ARestoredHoldOutlastsTheGracePeriodOnlyAfterAPing) {
  OpenSession open;
  open.ttl = absl::Seconds(50);
  open.reconnect_grace = absl::Seconds(5);
  rig_.OpenAs(1, std::move(open));
  Acquire acquire = WithId("c1");
  acquire.lease = absl::Seconds(60);
  rig_.Take(1, acquire);
  rig_.Pass(absl::Seconds(1));
  const BootTime grace_end = rig_.now() + absl::Seconds(60);
  FailOverTo(std::nullopt);
  rig_.Pass(absl::Seconds(25));
  EXPECT_EQ(Snapshot().holds[0].deadline, grace_end);
  rig_.Tell(1, Ping{});
  rig_.Pass(absl::Seconds(25));
  EXPECT_GT(Snapshot().holds[0].deadline, grace_end);
}

TEST_F(ResumeCount, AReclaimedHoldRecognizesTheRetryOfItsAcquire) {
  Open(1, kEpoch);
  rig_.Take(1, WithId("c1"));
  FailOverTo(std::nullopt);
  const Granted retry = TakeElsewhere("k", kLaterEpoch, "ac1");
  EXPECT_TRUE(retry.replayed);
  EXPECT_EQ(retry.hold_count, 1);
}

// After its restart, etcd cannot say how old a record is, so a hold there gets a new lease.
TEST_F(ResumeCount, AnOwnerTakesAKeyAgainWhoseLostHoldHasOutlivedAnOutage) {
  Open(1, kEpoch);
  const Granted lost = TakeElsewhere("k", kEpoch);
  rig_.HoldUp();
  const uint64_t request = rig_.Ask(1, WithId("c1"));
  for (int i = 0; i < 10 && !rig_.held_up().empty(); ++i) rig_.LetGoOne();
  EXPECT_EQ(rig_.Answers(1, request), 1);
  EXPECT_NE(Snapshot().holds[0].hold_id, lost.hold_id);
  EXPECT_EQ(StoredCount(), 1);
}

TEST_F(ResumeCount, AReclaimedMemberRecognizesTheRetryOfItsSet) {
  Open(1, kEpoch);
  AcquireAll set = MakeSet({"a", "k"}, absl::ZeroDuration(), kAlice);
  set.command_id = "c1";
  rig_.Tell(1, set);
  FailOverTo(std::nullopt);
  EXPECT_EQ(TakeElsewhere("k", kLaterEpoch, "sc1").hold_count, 1);
}

TEST_F(ResumeCount, ARestoredCountRecognizesTheRetriesOfItsReentries) {
  Open(1, kEpoch);
  rig_.Take(1, WithId("c1"));
  const table::KeyRecord replica = Snapshot();
  rig_.Take(1, WithId("c2"));
  rig_.Take(1, WithId("c3"));
  FailOverTo(replica);
  EXPECT_EQ(rig_.reclaimed(), 1);
  EXPECT_EQ(TakeElsewhere("k", kLaterEpoch, "ac2").hold_count, 3);
  EXPECT_EQ(TakeElsewhere("k", kLaterEpoch, "ac3").hold_count, 3);
}

TEST_F(ResumeCount, OpsAreRestoredAgainAfterASecondFailover) {
  Open(1, kEpoch);
  rig_.Take(1, WithId("c1"));
  FailOverTo(std::nullopt);
  const table::KeyRecord replica = Snapshot();
  rig_.Take(1, WithId("c2"));
  FailOverTo(replica);
  EXPECT_EQ(TakeElsewhere("k", kLaterEpoch, "ac2").hold_count, 2);
}

TEST_F(ResumeCount, AnOpIsNeverRestoredWithoutItsCount) {
  Open(1, kEpoch);
  rig_.Take(1, WithId("c1"));
  const table::KeyRecord replica = Snapshot();
  rig_.Take(1, WithId("c2"));
  rig_.Refuse(
      [](const StoreRequest& request) { return std::holds_alternative<RenewOp>(request.op); });
  FailOverTo(replica);
  EXPECT_EQ(TakeElsewhere("k", kLaterEpoch, "ac2").hold_count, 2);
}

TEST_F(ResumeCount, AReentryThatTheCountLostCountsWhenItRunsAfterAReclaim) {
  Open(1, kEpoch);
  rig_.Take(1, WithId("c1"));
  const table::KeyRecord replica = Snapshot();
  rig_.Take(1, WithId("c2"));
  rig_.table().Restore(Name(), replica);
  ASSERT_EQ(rig_.Take(1, WithId("c3")).hold_count, 2);
  FailOverTo(std::nullopt);
  EXPECT_EQ(TakeElsewhere("k", kLaterEpoch, "ac2").hold_count, 3);
}

TEST_F(ResumeCount, ARestoredCountRecognizesTheRetryOfAnInnerRelease) {
  Open(1, kEpoch);
  const Grant grant = rig_.Take(1, WithId("c1"));
  rig_.Take(1, WithId("c2"));
  const table::KeyRecord replica = Snapshot();
  rig_.GiveUp(1, grant, "c3");
  FailOverTo(replica);
  const ReleaseOp retry{
      {Name(), kAlice, grant.hold_id, kSession, kLaterEpoch}, ReleaseKind::kOne, "rc3"};
  rig_.table().Apply(StoreRequest{1, retry}, rig_.now());
  ASSERT_EQ(rig_.OwnerOf("k"), kAlice);
  EXPECT_EQ(StoredCount(), 1);
}

TEST_F(ResumeCount, AnUndoneReentryCountsWhenItRunsAfterAReclaim) {
  Open(1, kEpoch);
  rig_.Take(1, WithId("c1"));
  rig_.Do(Undo{{rig_.Take(1, WithId("c2"))}});
  FailOverTo(std::nullopt);
  EXPECT_EQ(TakeElsewhere("k", kLaterEpoch, "ac2").hold_count, 2);
}

TEST_F(ResumeCount, ARepeatedReentryIsGrantedWhenTheSessionReturnsFromAnotherDaemon) {
  Open(1, kEpoch);
  const Grant grant = rig_.Take(1, WithId("c1"));
  rig_.Take(1, WithId("c2"));
  Break(1);
  TakeElsewhere("k", kLaterEpoch, "ac2");
  TakeUp(2, kLaterEpoch, {As(grant)}, /*sends_again=*/false);
  EXPECT_EQ(rig_.Take(2, WithId("c2")).hold_count, 2);
  EXPECT_EQ(StoredCount(), 2);
}

TEST_F(ResumeCount, ARepeatedReentryIsGrantedDuringADrain) {
  ArriveAfterReentry();
  rig_.Do(Drain{rig_.now(), absl::Seconds(5)});
  EXPECT_EQ(rig_.Take(1, WithId("c2")).hold_count, 2);
  EXPECT_EQ(StoredCount(), 2);
}

TEST_F(ResumeCount, ARepeatedReentryIsGrantedThoughLittleOfItsWaitIsLeft) {
  ArriveAfterReentry();
  Acquire reentry = WithId("c2");
  reentry.wait = absl::Milliseconds(1);
  rig_.HoldUp();
  const uint64_t request = rig_.Ask(1, reentry);
  rig_.Pass(absl::Milliseconds(5));
  rig_.LetGo();
  EXPECT_EQ(rig_.Answer<Grant>(1, request).value_or(Grant()).hold_count, 2);
}

TEST_F(ResumeCount, ARenewalKeepsTheCountOfAReentryThatIsQueuedBehindOthers) {
  TakeElsewhere("k", kEpoch, "ac1");
  TakeUp(1, kEpoch, {Known("k")});
  TakeElsewhere("k", TentativeEpoch(kEpoch), "ac2");
  rig_.Open(2);
  rig_.HoldUp();
  rig_.Ask(2, rig_.MakeAcquire("k", kBob));
  const uint64_t request = rig_.Ask(1, WithId("c2"));
  rig_.Do(ConfirmResume{1});
  rig_.Pass(absl::Milliseconds(1));
  rig_.LetGo();
  EXPECT_EQ(rig_.Answer<Grant>(1, request).value_or(Grant()).hold_count, 2);
}

TEST_F(ResumeCount, ARenewalRemovesARefusedReentryThatRanElsewhere) {
  RefuseReentryThatRunsElsewhere();
  rig_.Do(ConfirmResume{1});
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(StoredCount(), 1);
}

TEST_F(ResumeCount, AReleaseRemovesARefusedReentryThatRanElsewhere) {
  const Grant kept = RefuseReentryThatRunsElsewhere();
  rig_.Do(ConfirmResume{1});
  const auto released = rig_.Answer<ReleaseAnswer>(1, rig_.GiveUp(1, kept));
  EXPECT_EQ(released.value_or(ReleaseAnswer{1}).remaining_count, 0);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

}  // namespace
}  // namespace holdfast::engine
