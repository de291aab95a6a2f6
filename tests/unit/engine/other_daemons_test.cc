// SPDX-License-Identifier: Apache-2.0
//
// Any hold can be released, retried or taken over at another daemon, at any moment.
#include "src/engine/telemetry/telemetry.h"
#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

class OnlyQuotas final : public AccessPolicy {
 public:
  explicit OnlyQuotas(Quotas quotas) : quotas_(quotas) {}
  bool Allows(const SharedText& /*principal*/, Action /*action*/,
              const KeyName& /*name*/) const override {
    return true;
  }
  bool AllowsSome(const SharedText& /*principal*/, Action /*action*/,
                  const KeyName& /*prefix*/) const override {
    return true;
  }
  bool Accepts(const SharedText& /*principal*/, const SharedText& /*credential*/) const override {
    return true;
  }
  Quotas QuotasOf(const SharedText& /*principal*/) const override { return quotas_; }

 private:
  Quotas quotas_;
};

class OtherDaemons : public ::testing::Test {
 protected:
  static constexpr uint64_t kEpoch = 6;
  static constexpr uint64_t kWatcher = 99;

  void SetUp() override { rig_.Tell(kWatcher, Watch{{}, "default", ""}); }

  static OpenSession Resumable(const std::string& id = kSession) {
    OpenSession open;
    open.ttl = absl::Seconds(20);
    open.session_id = id;
    open.epoch = kEpoch;
    open.detachable = open.survives_breaks = true;
    return open;
  }
  static OpenSession Stationary(const std::string& id = kSession) {
    OpenSession open = Resumable(id);
    open.ttl = absl::ZeroDuration();
    open.stationary = true;
    return open;
  }
  Grant Lock(OpenSession open, absl::Duration feed = absl::ZeroDuration()) {
    rig_.OpenAs(1, std::move(open));
    Acquire acquire = rig_.MakeAcquire("k", kAlice);
    acquire.feed = feed;
    return rig_.Take(1, acquire);
  }

  static KnownHold ResumeKnown(const std::string& key) {
    return {{}, {"default", key}, kAlice, "hold-of-" + key};
  }
  static HoldRef RefElsewhere(const Grant& grant) {
    const uint64_t epoch = grant.session_id.empty() ? kFixedEpoch : TentativeEpoch(kEpoch);
    return {grant.name, grant.owner, grant.hold_id, grant.session_id, epoch};
  }
  void TakeOverElsewhere(const Grant& grant) {
    const RenewOp op{RefElsewhere(grant), absl::Seconds(60)};
    ASSERT_TRUE(std::holds_alternative<Renewed>(rig_.table().Apply({1, op}, rig_.now()).result));
  }
  void ReleaseElsewhere(const Grant& grant) {
    const ReleaseOp op{RefElsewhere(grant), ReleaseKind::kOne, "elsewhere"};
    ASSERT_TRUE(std::holds_alternative<Released>(rig_.table().Apply({1, op}, rig_.now()).result));
  }

  // The reasons in the telemetry, and in the watcher's events.
  std::vector<LossReason> Recorded() {
    const EventRing& ring = rig_.engine().telemetry().history.incidents;
    std::vector<LossReason> reasons;
    for (uint64_t i = ring.begin(); i < ring.end(); ++i) reasons.push_back(ring[i].reason);
    return reasons;
  }
  std::vector<LossReason> Announced() {
    std::vector<LossReason> reasons;
    for (const Watched& event : rig_.All<Watched>(kWatcher)) {
      const bool lost = event.news != nullptr && event.news->kind == KeyNews::Kind::kLost;
      if (lost) reasons.push_back(event.news->reason);
    }
    return reasons;
  }
  void ExpectReported(const std::vector<LossReason>& reasons) {
    EXPECT_EQ(Recorded(), reasons);
    EXPECT_EQ(Announced(), reasons);
  }
  std::vector<HistoryEvent::Kind> HistoryOfKey() {
    std::vector<HistoryEvent::Kind> kinds;
    for (const HistoryEvent& event : rig_.engine().telemetry().history.Of({"default", "k"}, {})) {
      kinds.push_back(event.kind);
    }
    return kinds;
  }

  EngineRig rig_;
};

TEST_F(OtherDaemons, AHeartbeatThatGoesToAnotherDaemonIsNoLoss) {
  const Grant grant = Lock(Resumable(), /*feed=*/absl::Seconds(2));
  rig_.Do(ChannelClosed{1, StreamEnd::kFellSilent});
  TakeOverElsewhere(grant);
  rig_.Pass(absl::Seconds(40));
  ExpectReported({});
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  EXPECT_EQ(HistoryOfKey(),
            (std::vector{HistoryEvent::Kind::kGranted, HistoryEvent::Kind::kAbandoned}));
}

TEST_F(OtherDaemons, ALaterEventKeepsNothingOfTheAbandonedHoldWhoseSlotItReuses) {
  const Grant grant = Lock(Resumable(), /*feed=*/absl::Seconds(2));
  rig_.Do(ChannelClosed{1, StreamEnd::kFellSilent});
  TakeOverElsewhere(grant);
  rig_.Pass(absl::Seconds(40));
  const EventRing& ring = rig_.engine().telemetry().history.routine;
  const uint64_t abandoned = ring.end() - 1;
  ASSERT_EQ(ring[abandoned].session, kSession);

  rig_.OpenAs(2, Resumable("another-session-of-bob-"));
  while (ring.begin() <= abandoned) rig_.GiveUp(2, rig_.Take(2, rig_.MakeAcquire("other", kBob)));
  ASSERT_EQ(ring[abandoned].kind, HistoryEvent::Kind::kReleased);
  EXPECT_TRUE(ring[abandoned].session.empty());
  EXPECT_EQ(ring[abandoned].client, nullptr);
}

TEST_F(OtherDaemons, AHeartbeatThatIsMissedWhileDisconnectedIsALoss) {
  Lock(Resumable(), /*feed=*/absl::Seconds(2));
  rig_.Do(ChannelClosed{1, StreamEnd::kFellSilent});
  rig_.Pass(absl::Seconds(3));
  ExpectReported({LossReason::kFeedMissed});
}

TEST_F(OtherDaemons, ASessionThatMovedBehindASilentStreamLosesNothing) {
  const Grant grant = Lock(Resumable());
  rig_.Pass(absl::Milliseconds(19'900));
  TakeOverElsewhere(grant);
  rig_.Pass(absl::Seconds(20));
  EXPECT_EQ(rig_.engine().status().sessions, 0);
  ExpectReported({});
}

TEST_F(OtherDaemons, ASessionThatExpiresWithItsHoldIsALoss) {
  Lock(Resumable());
  rig_.Pass(absl::Seconds(21));
  ExpectReported({LossReason::kSessionClosed});
  EXPECT_EQ(HistoryOfKey(), (std::vector{HistoryEvent::Kind::kGranted, HistoryEvent::Kind::kLost}));
}

TEST_F(OtherDaemons, ADaemonWithoutItsStoreDoesNotReportAClientThatLeft) {
  OpenSession open = Resumable();
  open.ttl = absl::Minutes(1);
  const Grant grant = Lock(open);
  rig_.Down(/*carry_out=*/false);
  TakeOverElsewhere(grant);
  rig_.Pass(absl::Seconds(40));
  rig_.Up();
  EXPECT_EQ(rig_.Count<Lost>(1), 1);
  EXPECT_TRUE(Recorded().empty());
}

TEST_F(OtherDaemons, AMissingRecordIsALossOnceTheClientShowsThatItStayed) {
  Lock(Resumable());
  rig_.Flush();
  rig_.Pass(absl::Seconds(10));
  ASSERT_EQ(rig_.Count<Lost>(1), 1);
  rig_.Pass(absl::Seconds(2));
  for (int i = 0; i < 2; ++i) rig_.Tell(1, Ping{});  // the network may have held them back
  ExpectReported({});
  rig_.Pass(absl::Seconds(2));
  rig_.Tell(1, Ping{});
  ExpectReported({LossReason::kStoreLostIt});
  EXPECT_EQ(HistoryOfKey(), (std::vector{HistoryEvent::Kind::kGranted, HistoryEvent::Kind::kLost}));
}

TEST_F(OtherDaemons, AHoldThatAResumeFindsMissingIsReportedByTheNewDaemon) {
  OpenSession open = Resumable();
  open.resume = true;
  open.earlier_epoch = kEpoch;
  open.epoch = OfferedEpoch(kEpoch, 1);
  open.known = {ResumeKnown("valid"), ResumeKnown("released")};
  open.known[0].valid = ValidGrant{.token = 7};
  rig_.OpenAs(1, open);
  EXPECT_TRUE(Recorded().empty()) << "the client may have abandoned this attempt";
  rig_.Do(ConfirmResume{1});
  rig_.Tell(1, Ping{});
  rig_.Pass(absl::Seconds(2));
  rig_.Tell(1, Ping{});
  EXPECT_EQ(Recorded(), std::vector{LossReason::kLeaseExpired});
}

TEST_F(OtherDaemons, ClosingASessionWhoseHoldWasReleasedElsewhereIsNoLoss) {
  ReleaseElsewhere(Lock(Stationary()));
  rig_.Tell(2, CloseSession{{}, kSession});
  rig_.Pass(absl::Seconds(40));
  EXPECT_EQ(rig_.Count<Lost>(1), 1);
  ExpectReported({});
}

TEST_F(OtherDaemons, AStationaryHoldThatCannotBeRenewedIsALoss) {
  Lock(Stationary());
  rig_.Down(/*carry_out=*/false);
  rig_.Pass(absl::Seconds(30));
  EXPECT_EQ(Recorded(), std::vector{LossReason::kLeaseExpired});
}

TEST_F(OtherDaemons, AHoldThatIsReleasedElsewhereDuringAPauseIsNoLoss) {
  ReleaseElsewhere(Lock(Stationary()));
  rig_.engine().Advance(rig_.now() + absl::Minutes(1));
  EXPECT_EQ(rig_.engine().TakeOutput().events.size(), 1) << "its holder is notified";
  EXPECT_TRUE(Recorded().empty());
}

TEST_F(OtherDaemons, OnlyItsOwnSessionAcknowledgesALossAndOnlyOnce) {
  const Grant grant = Lock(Resumable());
  rig_.Flush();
  rig_.Pass(absl::Seconds(10));
  rig_.Open(2);
  rig_.Tell(2, LostAck{{}, grant.hold_id});
  ExpectReported({});
  rig_.Tell(1, LostAck{{}, grant.hold_id});
  rig_.Tell(1, LostAck{{}, grant.hold_id});
  ExpectReported({LossReason::kStoreLostIt});
}

TEST_F(OtherDaemons, AStationaryHoldIsLostOnlyIfItsClientReleasesAfterwards) {
  const Grant grant = Lock(Stationary());
  rig_.Flush();
  rig_.Pass(absl::Seconds(15));
  rig_.Tell(1, Ping{});
  rig_.Do(ChannelClosed{1, StreamEnd::kFellSilent});
  ExpectReported({});
  rig_.GiveUp(2, grant);
  ExpectReported({LossReason::kStoreLostIt});
}

TEST_F(OtherDaemons, AReleaseThatIsRetriedHereIsNoLoss) {
  const Grant grant = Lock(Stationary());
  ReleaseElsewhere(grant);
  rig_.Pass(absl::Seconds(15));
  ASSERT_EQ(rig_.Count<Lost>(1), 1);
  rig_.GiveUp(2, grant, "elsewhere");
  ExpectReported({});
}

TEST_F(OtherDaemons, ARetriedStationaryHoldIsLostOnlyWithItsLastAttempt) {
  Lock(Stationary());
  rig_.Do(ChannelClosed{1, StreamEnd::kFellSilent});
  rig_.OpenAs(2, Stationary("retry"));
  rig_.Take(2, rig_.MakeAcquire("k", kAlice));
  rig_.Pass(absl::Seconds(40));
  ASSERT_EQ(rig_.engine().status().sessions, 1);
  ExpectReported({});
  rig_.Do(ChannelClosed{2, StreamEnd::kFellSilent});
  rig_.Pass(absl::Seconds(40));
  ExpectReported({LossReason::kSessionClosed});
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(OtherDaemons, AReleaseElsewhereWakesAWaiterHere) {
  const Grant grant = Lock(Resumable());
  Acquire acquire = rig_.MakeAcquire("k", kBob);
  acquire.wait = absl::Seconds(20);
  const uint64_t request = rig_.Ask(2, acquire);
  rig_.Pass(absl::Seconds(1));
  ReleaseElsewhere(grant);
  const std::vector<table::LockTable::Freed> freed = rig_.table().TakeFreed();
  ASSERT_EQ(freed.size(), 1);
  EXPECT_FALSE(freed[0].daemon.empty()) << "the waiter has no entry in the shared queue";
  rig_.engine().OnStoreEvent({StoreEvent::Kind::kWake, freed[0].name, {}, "", freed[0].daemon},
                             rig_.now());
  rig_.Pass(absl::ZeroDuration());
  EXPECT_TRUE(rig_.Answer<Grant>(2, request).has_value());
  ExpectReported({});
}

TEST_F(OtherDaemons, AReleaseElsewhereJustAfterTheGrantDelaysAWaiterOnlyBriefly) {
  const Grant grant = Lock(Resumable());
  Acquire acquire = rig_.MakeAcquire("k", kBob);
  acquire.wait = absl::Seconds(20);
  const uint64_t request = rig_.Ask(2, acquire);
  ReleaseElsewhere(grant);
  rig_.Pass(absl::Milliseconds(20));
  EXPECT_TRUE(rig_.Answer<Grant>(2, request).has_value());
}

TEST_F(OtherDaemons, AWaiterBehindAStationarySessionEntersTheSharedQueueAtOnce) {
  const Grant grant = Lock(Stationary());
  Acquire acquire = rig_.MakeAcquire("k", kBob);
  acquire.wait = absl::Seconds(20);
  rig_.Ask(2, acquire);
  ReleaseElsewhere(grant);
  const std::vector<table::LockTable::Freed> freed = rig_.table().TakeFreed();
  ASSERT_EQ(freed.size(), 1);
  EXPECT_FALSE(freed[0].daemon.empty());
}

TEST_F(OtherDaemons, AStationarySessionEndsWithAReleaseThatFollowsItsBreak) {
  const Grant grant = Lock(Stationary());
  rig_.Do(ChannelClosed{1, StreamEnd::kFellSilent});
  rig_.GiveUp(2, grant);
  rig_.Pass(absl::ZeroDuration());
  EXPECT_EQ(rig_.engine().status().sessions, 0);
}

TEST_F(OtherDaemons, SessionsThatAreReleasedElsewhereFillNoQuota) {
  rig_.Do(SetPolicy{std::make_shared<OnlyQuotas>(Quotas{.sessions = 1, .holds = 1})});
  for (uint64_t channel = 1; channel <= 5; ++channel) {
    rig_.OpenAs(channel, Stationary(absl::StrCat(kSession, channel)));
    ASSERT_EQ(rig_.Count<SessionOpened>(channel), 1) << channel;
    ReleaseElsewhere(rig_.Take(channel, rig_.MakeAcquire(absl::StrCat("k", channel))));
    if (channel % 2 == 0) rig_.Do(ChannelClosed{channel, StreamEnd::kFellSilent});
  }
  ExpectReported({});
}

TEST_F(OtherDaemons, SessionlessLocksThatAreReleasedElsewhereFillNoQuota) {
  rig_.Do(SetPolicy{std::make_shared<OnlyQuotas>(Quotas{.holds = 1})});
  for (uint64_t call = 1; call <= 5; ++call) {
    ASSERT_NO_FATAL_FAILURE(
        ReleaseElsewhere(rig_.Take(call, rig_.MakeAcquire(absl::StrCat("k", call)))));
  }
}

TEST_F(OtherDaemons, AQuotaThatIsReallyFullRefusesAfterOneCheck) {
  rig_.Do(SetPolicy{std::make_shared<OnlyQuotas>(Quotas{.sessions = 1, .holds = 1})});
  Lock(Stationary());
  rig_.HoldUp();
  rig_.OpenAs(2, Stationary("waits"));
  rig_.OpenAs(3, Stationary("leaves"));
  rig_.Do(ChannelClosed{3, StreamEnd::kFinished});
  const uint64_t request = rig_.Ask(4, rig_.MakeAcquire("a"));
  EXPECT_EQ(rig_.held_up().size(), 1);
  rig_.LetGo();
  EXPECT_EQ(rig_.Count<EndStream>(2), 1);
  EXPECT_EQ(rig_.Count<EndStream>(3) + rig_.Count<SessionOpened>(3), 0);
  EXPECT_EQ(rig_.Refused(4, request), Reason::kLimitReached);
  rig_.HoldUp();
  EXPECT_EQ(rig_.Refused(5, rig_.Ask(5, rig_.MakeAcquire("a"))), Reason::kLimitReached);
}

// Another engine gets the same store, and nothing else.
void CopyKey(EngineRig& from, EngineRig& to) {
  const KeyName name{"default", "k"};
  to.table().Restore(name, *from.table().Find(name));
}

TEST_F(OtherDaemons, ARetryWithOtherTermsIsRefused) {
  Acquire first = rig_.MakeAcquire("k", kAlice);
  first.command_id = "the-command-of-the-test";
  first.mode = Mode::kPermit;
  first.limit = 3;
  const Grant grant = rig_.Take(1, first);
  std::vector<Acquire> retries(4, first);
  retries[0].mode = Mode::kExclusive;
  retries[0].limit = 0;
  retries[1].limit = 1;
  retries[2].lease = absl::Seconds(20);
  retries[3].max_hold = absl::Seconds(20);
  EngineRig other;
  CopyKey(rig_, other);
  for (const Acquire& retry : retries) {
    EXPECT_EQ(other.Refused(1, other.Ask(1, retry)), Reason::kCommandMismatch);
  }
  first.wait = absl::Seconds(1);
  const Grant again = other.Take(1, first);
  EXPECT_EQ(again.hold_id, grant.hold_id);
  EXPECT_EQ(again.hold_count, 1);
}

TEST_F(OtherDaemons, ASharedHoldWithoutATagIsNotReplayedAsExclusive) {
  AcquireOp op;
  op.hold = {{"default", "k"}, kAlice, "from-an-older-release", "", kFixedEpoch};
  op.mode = Mode::kShared;
  op.lease = absl::Seconds(30);
  op.op_id = "athe-command-of-the-test";
  rig_.table().Apply({1, op}, rig_.now());
  Acquire retry = rig_.MakeAcquire("k", kAlice);
  retry.command_id = "the-command-of-the-test";
  EXPECT_EQ(rig_.Refused(1, rig_.Ask(1, retry)), Reason::kCommandMismatch);
  retry.mode = Mode::kShared;
  EXPECT_EQ(rig_.Take(1, retry).hold_id, "from-an-older-release");
}

OpenSession WithoutTtl(OpenSession open) {
  struct LiveProcess final : DirectPeer {
    bool HasExited() const override { return false; }
    bool WasConnectedAt(BootTime /*time*/) const override { return false; }
  };
  open.ttl = absl::ZeroDuration();
  open.direct = std::make_shared<LiveProcess>();
  return open;
}

TEST_F(OtherDaemons, AGrantThatCrossesTheEndOfItsStreamHasOnlyItsLease) {
  rig_.OpenAs(1, WithoutTtl(Resumable()));
  Acquire acquire = rig_.MakeAcquire("k", kAlice);
  acquire.max_hold = absl::Hours(1);
  rig_.Take(1, acquire);
  rig_.Do(ChannelClosed{1, StreamEnd::kByClient});
  rig_.Pass(absl::Seconds(29));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.Pass(absl::Seconds(2));
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(OtherDaemons, AHoldThatHasMovedDoesNotProlongACrossingGrant) {
  const Grant known = Lock(WithoutTtl(Resumable()));
  rig_.Pass(absl::Seconds(7));
  TakeOverElsewhere(known);
  rig_.Take(1, rig_.MakeAcquire("a", kAlice));
  rig_.Do(ChannelClosed{1, StreamEnd::kTimedOut});
  rig_.Pass(absl::Seconds(31));
  EXPECT_EQ(rig_.OwnerOf("a"), "");
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

}  // namespace
}  // namespace holdfast::engine
