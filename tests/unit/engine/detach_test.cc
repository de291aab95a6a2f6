// SPDX-License-Identifier: Apache-2.0
//
// Sessions without a reconnect grace that leave a draining daemon with their holds.
#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

class Detaching : public ResumeElsewhere {
 protected:
  void OpenDetachable(std::optional<KnownHold> brought = std::nullopt) {
    OpenSession open;
    open.detachable = true;
    open.session_id = kSession;
    open.resume = brought.has_value();
    open.earlier_epoch = 6;
    open.epoch = open.resume ? OfferedEpoch(6, 1) : 6;
    if (open.resume) open.known = {*brought};
    rig_.OpenAs(1, std::move(open));
  }
  void HoldAndDrain(size_t more_holds = 0) {
    OpenDetachable();
    rig_.Take(1, rig_.MakeAcquire("k", kAlice));
    for (size_t i = 0; i < more_holds; ++i) rig_.Ask(1, rig_.MakeAcquire(absl::StrCat(i)));
    rig_.Do(Drain{rig_.now(), absl::Seconds(5)});
    rig_.Pass(absl::Milliseconds(1));
  }
};

TEST_F(Detaching, EndsTheDrainAndLeavesHoldsToTheirLeases) {
  HoldAndDrain();
  EXPECT_EQ(rig_.Count<DrainDone>(0), 0);
  rig_.Tell(1, Detach{});
  rig_.Tell(1, Detach{});
  Break(1);
  EXPECT_EQ(rig_.Count<Detached>(1), 1);
  EXPECT_EQ(rig_.Count<Lost>(1), 0);
  EXPECT_EQ(rig_.Count<DrainDone>(0), 1);
  rig_.Pass(absl::Seconds(29));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.Pass(absl::Seconds(2));
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Detaching, AClientKilledBeforeItDetachesIsFreedAtOnce) {
  HoldAndDrain();
  Break(1);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Detaching, HappensUnaskedAtTheLimit) {
  HoldAndDrain();
  rig_.Pass(absl::Seconds(5));
  EXPECT_EQ(rig_.Count<Detached>(1), 1);
  EXPECT_EQ(rig_.Count<Lost>(1), 0);
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Detaching, HappensAtOnceIfTheSessionOnlyWaits) {
  rig_.Take(7, rig_.MakeAcquire("k", kBob));
  OpenDetachable();
  Acquire acquire = rig_.MakeAcquire("k", kAlice);
  acquire.wait = absl::Minutes(1);
  rig_.Ask(1, acquire);
  rig_.Do(Drain{rig_.now(), absl::Seconds(5)});
  EXPECT_EQ(rig_.Count<Detached>(1), 1);
}

TEST_F(Detaching, ASessionTooLargeToResumeLosesItsHoldsAtTheLimit) {
  HoldAndDrain(limits::kMaxHoldsToResume);
  rig_.Pass(absl::Seconds(6));
  EXPECT_EQ(rig_.Count<Detached>(1), 0);
  EXPECT_EQ(rig_.Count<Lost>(1), limits::kMaxHoldsToResume + 1);
}

TEST_F(Detaching, AnUnconfirmedResumeReleasesNothing) {
  TakeElsewhere("k", 6);
  OpenDetachable(Known("k"));
  Break(1);
  rig_.Pass(absl::Seconds(29));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Detaching, AConfirmedResumeEndsWithItsStream) {
  TakeElsewhere("k", 6);
  OpenDetachable(Known("k"));
  EXPECT_EQ(rig_.Find<SessionOpened>(1)->kept.size(), 1);
  rig_.Do(ConfirmResume{1});
  Break(1);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

}  // namespace
}  // namespace holdfast::engine
