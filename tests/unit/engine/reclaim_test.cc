// SPDX-License-Identifier: Apache-2.0
//
// Data that the store has lost: who held a key has it still.
#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

class Reclaims : public ::testing::Test {
 protected:
  Reclaims() { rig_.Open(1); }

  // The store forgets all; its grace period is as long as the longest lease.
  void Forget() {
    rig_.Flush();
    rig_.table().SetGrace(rig_.now() + absl::Seconds(60));
    rig_.engine().OnStoreEvent(StoreEvent{StoreEvent::Kind::kForgot, {}, {}, "flushed"},
                               rig_.now());
  }

  KeyReport Look(const std::string& key) {
    const StoreRequest look{1, InspectOp{{"default", key}}};
    return std::get<KeyReport>(rig_.table().Apply(look, rig_.now()).result);
  }

  EngineRig rig_;
};

TEST_F(Reclaims, WhatIsHeldIsPutBackAtOnceAsItWas) {
  Acquire wanted = rig_.MakeAcquire("k", kAlice);
  wanted.note = "the nightly job";
  const Grant first = rig_.Take(1, wanted);
  rig_.Take(1, wanted);
  Forget();
  rig_.Pass(absl::Milliseconds(1));
  const KeyReport report = Look("k");
  ASSERT_EQ(report.holders.size(), 1);
  EXPECT_EQ(report.holders[0].owner, kAlice);
  EXPECT_EQ(report.holders[0].hold_id, first.hold_id);
  EXPECT_EQ(report.holders[0].count, 2);
  EXPECT_EQ(report.holders[0].note, "the nightly job");
  EXPECT_EQ(report.token, first.token);
  EXPECT_EQ(rig_.Count<Lost>(1), 0);
}

TEST_F(Reclaims, PermitsAndReadersComeBackInTheirModes) {
  Acquire read = rig_.MakeAcquire("a", kAlice);
  read.mode = Mode::kShared;
  Acquire permit = rig_.MakeAcquire("b", kAlice);
  permit.mode = Mode::kPermit;
  permit.limit = 2;
  rig_.Take(1, read);
  const Grant got = rig_.Take(1, permit);
  Forget();
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(Look("a").mode, Mode::kShared);
  EXPECT_EQ(Look("b").limit, 2);
  EXPECT_EQ(Look("b").holders.at(0).token, got.token);
}

TEST_F(Reclaims, AReleaseOfWhatIsForgottenIsARelease) {
  const Grant outer = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.HoldUp();
  Forget();
  const uint64_t inner = rig_.GiveUp(1, outer);
  rig_.LetGo();
  EXPECT_EQ(rig_.Answer<ReleaseAnswer>(1, inner)->remaining_count, 1);
  rig_.Pass(absl::Seconds(1));
  EXPECT_EQ(Look("k").holders.at(0).count, 1);
  EXPECT_EQ(rig_.Answer<ReleaseAnswer>(1, rig_.GiveUp(1, outer))->remaining_count, 0);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
  EXPECT_EQ(rig_.Count<Lost>(1), 0);
}

TEST_F(Reclaims, ARenewalByHandPutsItBackToo) {
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.HoldUp();
  Forget();
  Renew renew;
  renew.name = grant.name;
  renew.owner = grant.owner;
  renew.hold_id = grant.hold_id;
  renew.command_id = "renewal-0123456789";
  const uint64_t asked = rig_.Tell(1, renew);
  while (rig_.held_up().size() > 1) rig_.LetGoOne();
  const uint64_t again = rig_.Tell(1, renew);
  rig_.LetGo();
  EXPECT_TRUE(rig_.Answer<RenewAnswer>(1, asked).has_value());
  EXPECT_TRUE(rig_.Answer<RenewAnswer>(1, again).has_value());
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Reclaims, WhoHoldsTakesItOnceMoreInTheGracePeriodAndNobodyElseDoes) {
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Forget();
  rig_.engine().OnStoreEvent(StoreEvent{StoreEvent::Kind::kGrace, {}, absl::Seconds(60), ""},
                             rig_.now());
  rig_.Pass(absl::Milliseconds(1));
  rig_.Open(2);
  EXPECT_EQ(rig_.Take(2, rig_.MakeAcquire("k", kAlice)).hold_count, 2);
  EXPECT_EQ(rig_.Refused(2, rig_.Ask(2, rig_.MakeAcquire("a", kAlice))), Reason::kGracePeriod);
}

TEST_F(Reclaims, WhatIsOverIsNot) {
  const Grant given = rig_.Take(1, rig_.MakeAcquire("a", kAlice));
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.GiveUp(1, given);
  ForceRelease force;
  force.name = {"default", "k"};
  force.immediate = true;
  Forget();
  rig_.Pass(absl::Milliseconds(1));
  rig_.Tell(2, force);
  rig_.Pass(absl::Seconds(11));  // a renewal
  rig_.Tell(1, Ping{});
  EXPECT_EQ(rig_.OwnerOf("a"), "");
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Reclaims, TheStoreHearsWhenAllOfItStandsThereAgain) {
  rig_.Take(1, rig_.MakeAcquire("a", kAlice));
  rig_.Take(1, rig_.MakeAcquire("b", kAlice));
  Forget();
  rig_.Refuse([](const StoreRequest& request) {
    const auto* take = std::get_if<AcquireOp>(&request.op);
    return take != nullptr && take->is<operation::Reclaim>() && take->hold.name.key == "b";
  });
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig_.reclaimed(), 0);
  rig_.AcceptAll();
  rig_.Pass(absl::Seconds(4));
  EXPECT_EQ(rig_.reclaimed(), 1);
  Forget();
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig_.reclaimed(), 2);
}

TEST_F(Reclaims, AfterTheGracePeriodItIsLost) {
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.Flush();
  rig_.engine().OnStoreEvent(StoreEvent{StoreEvent::Kind::kForgot, {}, {}, ""}, rig_.now());
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig_.Find<Lost>(1)->reason, LossReason::kStoreLostIt);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

}  // namespace
}  // namespace holdfast::engine
