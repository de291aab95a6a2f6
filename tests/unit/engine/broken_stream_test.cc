// SPDX-License-Identifier: Apache-2.0
//
// Sessions with the "resume" feature: when their holds are released, and what a resume restores.
#include "src/engine/telemetry/telemetry.h"
#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

class BrokenStream : public ResumeElsewhere {
 protected:
  static constexpr uint64_t kEpoch = 6;

  struct Peer final : DirectPeer {
    bool HasExited() const override { return exited; }
    bool WasConnectedAt(BootTime /*time*/) const override { return connected; }
    bool exited = false;
    bool connected = true;
  };

  OpenSession Settings() const {
    OpenSession open;
    open.ttl = ttl_;
    open.session_id = kSession;
    open.epoch = kEpoch;
    open.detachable = open.survives_breaks = true;
    open.direct = peer_;
    return open;
  }
  Grant OpenAndLock(absl::Duration max_hold = absl::ZeroDuration()) {
    rig_.OpenAs(1, Settings());
    Acquire acquire = rig_.MakeAcquire("k", kAlice);
    acquire.max_hold = max_hold;
    return rig_.Take(1, acquire);
  }
  // On channel 2, without confirming.
  SessionOpened Return(KnownHold known, bool from_other_store = false) {
    known.count = 1;
    if (!known.valid.has_value()) known.valid = ValidGrant{.token = 77};
    OpenSession open = Settings();
    open.resume = true;
    open.earlier_epoch = kEpoch;
    open.epoch = OfferedEpoch(kEpoch, 1);
    open.known = {std::move(known)};
    open.from_other_store = from_other_store;
    rig_.OpenAs(2, std::move(open));
    rig_.Do(Resumed{2});
    return rig_.Find<SessionOpened>(2).value_or(SessionOpened());
  }
  void ExpectFreeAfter(absl::Duration time) {
    rig_.Pass(time - absl::Milliseconds(1));
    EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
    ExpectFreeAtOnce();
  }
  void ExpectFreeAtOnce() {
    rig_.Pass(absl::Milliseconds(50));
    EXPECT_EQ(rig_.OwnerOf("k"), "");
    EXPECT_EQ(rig_.engine().status().sessions, 0);
  }

  std::shared_ptr<Peer> peer_ = std::make_shared<Peer>();
  absl::Duration ttl_ = absl::Seconds(10);
};

TEST_F(BrokenStream, ARemoteClientHasItsTtl) {
  peer_ = nullptr;
  OpenAndLock();
  Break(1);
  ExpectFreeAfter(ttl_);
}

TEST_F(BrokenStream, ARemoteClientWithoutATtlHasItsLease) {
  peer_ = nullptr;
  ttl_ = absl::ZeroDuration();
  OpenAndLock(absl::Minutes(3));
  rig_.Do(ChannelClosed{1, StreamEnd::kTimedOut});
  ExpectFreeAfter(absl::Seconds(30));
}

TEST_F(BrokenStream, ADirectClientHasItsLease) {
  OpenAndLock();
  Break(1);
  ExpectFreeAfter(absl::Seconds(30));
}

TEST_F(BrokenStream, ACloseReleasesAtOnce) {
  OpenAndLock();
  rig_.Do(ChannelClosed{1, StreamEnd::kFinished});
  ExpectFreeAtOnce();
}

TEST_F(BrokenStream, TheEndOfTheProcessReleasesLongAfterTheBreak) {
  OpenAndLock();
  Break(1);
  rig_.Pass(absl::Seconds(15));
  peer_->exited = true;
  ExpectFreeAtOnce();
}

TEST_F(BrokenStream, TheEndOfTheProcessReleasesDuringADrain) {
  OpenAndLock();
  rig_.Do(Drain{rig_.now(), absl::Seconds(10)});
  Break(1);
  rig_.Pass(absl::Milliseconds(20));
  peer_->exited = true;
  ExpectFreeAtOnce();
}

TEST_F(BrokenStream, TheEndOfTheProcessReleasesBeforeAResumeIsConfirmed) {
  TakeElsewhere("k", kEpoch);
  ASSERT_EQ(Return(Known("k")).kept.size(), 1);
  peer_->exited = true;
  Break(2);
  ExpectFreeAtOnce();
}

TEST_F(BrokenStream, AGrantThatCrossesTheEndOfAResumedSessionIsUndone) {
  Return(Known("other"));
  rig_.HoldUp();
  rig_.Ask(2, rig_.MakeAcquire("k", kAlice));
  rig_.Do(ConfirmResume{2});
  rig_.Do(ChannelClosed{2, StreamEnd::kFinished});
  rig_.LetGo();
  ExpectFreeAtOnce();
}

TEST_F(BrokenStream, AProcessThatEndsLongAfterItsStreamIsNotCountedAsALoss) {
  OpenAndLock();
  Break(1);
  const uint64_t incidents = rig_.engine().telemetry().history.incidents.end();
  rig_.Pass(absl::Seconds(1));
  peer_->exited = true;
  ExpectFreeAtOnce();
  EXPECT_EQ(rig_.engine().telemetry().history.incidents.end(), incidents);
}

TEST_F(BrokenStream, AFrozenDirectClientHasOnlyItsTtl) {
  OpenAndLock();
  ExpectFreeAfter(ttl_);
}

TEST_F(BrokenStream, ABreakThatOnlyTheClientMayHaveSeenLeavesItItsLease) {
  OpenAndLock();
  peer_->connected = false;
  rig_.Pass(absl::Seconds(30));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.Pass(ttl_);
  ExpectFreeAtOnce();
}

TEST_F(BrokenStream, AnUnconfirmedResumeDoesNotShortenTheLease) {
  const Grant grant = OpenAndLock();
  peer_ = nullptr;
  Return(As(grant));
  Break(2);
  rig_.Pass(absl::Seconds(29));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(BrokenStream, WithoutATtlALiveProcessKeepsItsKeyUntilTheMaxHold) {
  ttl_ = absl::ZeroDuration();
  OpenAndLock(absl::Minutes(3));
  rig_.Pass(absl::Seconds(1));
  Break(1);
  ExpectFreeAfter(absl::Minutes(3) - absl::Seconds(1));
}

TEST_F(BrokenStream, WithoutATtlOrAMaxHoldAStalledProcessKeepsItsKeyUntilItEnds) {
  ttl_ = absl::ZeroDuration();
  OpenAndLock();
  rig_.Pass(absl::Seconds(1));
  rig_.Do(ChannelClosed{1, StreamEnd::kTimedOut});
  rig_.Pass(absl::Minutes(10));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  peer_->exited = true;
  ExpectFreeAtOnce();
}

TEST_F(BrokenStream, AProcessThatDropsItsSessionDoesNotKeepAKeyForGood) {
  ttl_ = absl::ZeroDuration();
  OpenAndLock();
  Break(1);
  ExpectFreeAfter(absl::Seconds(30));
}

TEST_F(BrokenStream, AResumeAtTheSameDaemonNeedsNoStore) {
  const Grant grant = OpenAndLock();
  rig_.Down(/*carry_out=*/false);
  Break(1);
  rig_.Pass(absl::Seconds(4));
  EXPECT_EQ(Return(As(grant)).kept.at(0).lease, absl::Seconds(26));
}

TEST_F(BrokenStream, AResumeReclaimsFromTheGrantInAGracePeriod) {
  rig_.table().SetGrace(rig_.now() + absl::Seconds(60));
  KnownHold known = Known("k");
  known.valid = ValidGrant{.token = 77, .max_hold_remaining = absl::Seconds(100)};
  const Grant kept = Return(known).kept.at(0);
  EXPECT_EQ(kept.token, 77);
  EXPECT_EQ(kept.max_hold_remaining, absl::Seconds(100));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(BrokenStream, ALateRefusalOfAResumeDoesNotRestartAGracePeriod) {
  TakeElsewhere("k", kEpoch);
  rig_.HoldUp();
  Return(Known("k"));
  rig_.RefuseAfterGraceEnds(absl::Minutes(1));
  EXPECT_LE(rig_.engine().status().grace_until, rig_.now());
}

TEST_F(BrokenStream, AHoldThatWasTakenOverIsReclaimedWithItsTerms) {
  TakeElsewhere("k", kEpoch);
  KnownHold known = Known("k");
  known.min_hold = absl::Hours(1);
  known.note = "the nightly job";
  ASSERT_EQ(Return(known).kept.size(), 1);
  rig_.Do(ConfirmResume{2});
  rig_.Pass(absl::Milliseconds(1));

  rig_.Flush();
  rig_.table().SetGrace(rig_.now() + absl::Seconds(60));
  rig_.engine().OnStoreEvent({StoreEvent::Kind::kForgot, {}, {}, "flushed"}, rig_.now());
  rig_.Pass(absl::Milliseconds(1));

  const StoreReply reply = rig_.table().Apply({1, InspectOp{{"default", "k"}}}, rig_.now());
  const HolderState stored = std::get<KeyReport>(reply.result).holders.at(0);
  EXPECT_GT(stored.min_hold_remaining, absl::Minutes(59));
  EXPECT_EQ(stored.note, "the nightly job");
}

TEST_F(BrokenStream, AResumeReclaimsNothingOutsideAGracePeriod) {
  EXPECT_EQ(Return(Known("k")).lost.size(), 1);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(BrokenStream, AResumeReclaimsNothingIntoAnotherStore) {
  rig_.table().SetGrace(rig_.now() + absl::Seconds(60));
  EXPECT_EQ(Return(Known("k"), /*from_other_store=*/true).lost.at(0).reason,
            LossReason::kOtherStore);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(BrokenStream, AReentryWhoseGrantWasLostEndsWithTheLastRelease) {
  TakeElsewhere("k", kEpoch, "ac1");
  TakeElsewhere("k", kEpoch, "ac2");
  const Grant kept = Return(Known("k")).kept.at(0);
  rig_.GiveUp(2, kept);
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice) << "another attempt may be the live one";
  rig_.Do(ConfirmResume{2});
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(BrokenStream, ARepeatedReentryNeedsItsOwnRelease) {
  TakeElsewhere("k", kEpoch, "ac1");
  TakeElsewhere("k", kEpoch, "ac2");
  const Grant kept = Return(Known("k")).kept.at(0);
  Acquire again = rig_.MakeAcquire("k", kAlice);
  again.command_id = "c2";
  rig_.Take(2, again);
  rig_.Do(ConfirmResume{2});
  rig_.GiveUp(2, kept);
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.GiveUp(2, kept);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

}  // namespace
}  // namespace holdfast::engine
