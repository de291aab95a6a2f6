// SPDX-License-Identifier: Apache-2.0
#include "client/lib/hold_book.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/lib/convert.h"
#include "src/base/limits.h"

namespace holdfast::client {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr absl::Duration kMargin = absl::Milliseconds(610);  // of 30 s

BootTime AfterBoot(absl::Duration since_boot) { return BootTime() + since_boot; }

v1::Grant GrantOf(const std::string& hold_id, absl::Duration lease = absl::Seconds(30)) {
  v1::Grant grant;
  grant.set_hold_id(hold_id);
  grant.set_key("key");
  grant.set_owner("owner");
  *grant.mutable_lease() = ToMessage(lease);
  *grant.mutable_safety_margin() = ToMessage(SafetyMargin(lease));
  return grant;
}

class HoldBookTest : public ::testing::Test {
 protected:
  // Opened at 100 s with a ttl of 10 s.
  HoldBook book_{SessionValidity(AfterBoot(absl::Seconds(100)), absl::Seconds(10), kMargin)};
};

TEST_F(HoldBookTest, NoHoldOutlivesTheSession) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h"), AfterBoot(absl::Seconds(101)));
  const BootTime end = AfterBoot(absl::Seconds(110) - kMargin);
  EXPECT_EQ(book_.ValidUntil("h", AfterBoot(absl::Seconds(102))), end);
  EXPECT_EQ(book_.NextDeadline(), end);
  EXPECT_TRUE(book_.IsHeld("h", end - absl::Nanoseconds(1)));
  EXPECT_FALSE(book_.IsHeld("h", end));
  EXPECT_EQ(book_.LossOf("h", end)->reason, v1::LOSS_REASON_SESSION_CLOSED);
  EXPECT_FALSE(book_.LossOf("h", end)->told);
  EXPECT_THAT(book_.TakeLost(), ElementsAre("h"));
}

TEST_F(HoldBookTest, AReentryThatCrossesTheReleaseOfAnExpiredHoldIsLost) {
  const BootTime granted = AfterBoot(absl::Seconds(101));
  book_.OnGrant(granted, GrantOf("h", absl::Seconds(1)), granted);
  book_.OnRelease("h");
  const BootTime later = granted + absl::Seconds(2);
  book_.OnGrant(later, GrantOf("h"), later);
  EXPECT_FALSE(book_.IsHeld("h", later));
  EXPECT_THAT(book_.TakeLost(), ElementsAre("h"));
}

TEST_F(HoldBookTest, PongsKeepSessionAndHoldsAlive) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h"), AfterBoot(absl::Seconds(101)));
  for (int s = 103; s <= 190; s += 3) {
    book_.OnPong(AfterBoot(absl::Seconds(s)), absl::Seconds(20), AfterBoot(absl::Seconds(s + 1)));
  }
  EXPECT_TRUE(book_.IsHeld("h", AfterBoot(absl::Seconds(195))));
  EXPECT_THAT(book_.TakeLost(), IsEmpty());
}

TEST_F(HoldBookTest, APongSpeaksOnlyForWhatWasGrantedBeforeItsPingWasSent) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h", absl::Seconds(2)),
                AfterBoot(absl::Seconds(102)));
  const BootTime end = book_.ValidUntil("h", AfterBoot(absl::Seconds(102)));
  // Sent and answered before the grant, and overtaken by it.
  book_.OnPong(AfterBoot(absl::Milliseconds(101'500)), absl::Seconds(30),
               AfterBoot(absl::Seconds(102)));
  EXPECT_EQ(book_.ValidUntil("h", AfterBoot(absl::Seconds(102))), end);
  book_.OnPong(AfterBoot(absl::Milliseconds(102'500)), absl::Seconds(2),
               AfterBoot(absl::Milliseconds(102'600)));
  EXPECT_GT(book_.ValidUntil("h", AfterBoot(absl::Milliseconds(102'600))), end);
}

TEST_F(HoldBookTest, APongAfterTheEndDoesNotBringAHoldBack) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h"), AfterBoot(absl::Seconds(101)));
  // The program was stopped; the pong of a ping from before waits for it.
  book_.OnPong(AfterBoot(absl::Seconds(103)), absl::Seconds(30), AfterBoot(absl::Seconds(111)));
  EXPECT_FALSE(book_.IsHeld("h", AfterBoot(absl::Seconds(111))));
  EXPECT_TRUE(book_.session_over());
}

TEST_F(HoldBookTest, AGrantThatWasOnItsWayTooLongIsLostAtOnce) {
  book_.OnPong(AfterBoot(absl::Seconds(109)), std::nullopt, AfterBoot(absl::Seconds(109)));
  book_.OnGrant(AfterBoot(absl::Seconds(105)), GrantOf("h", absl::Seconds(1)),
                AfterBoot(absl::Seconds(110)));
  EXPECT_FALSE(book_.IsHeld("h", AfterBoot(absl::Seconds(110))));
  EXPECT_THAT(book_.TakeLost(), ElementsAre("h"));
}

TEST_F(HoldBookTest, TheDaemonsWordOutlivesNothing) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h"), AfterBoot(absl::Seconds(101)));
  book_.OnLost("h", v1::LOSS_REASON_FORCED);
  book_.OnLost("unknown", v1::LOSS_REASON_FORCED);
  EXPECT_FALSE(book_.IsHeld("h", AfterBoot(absl::Seconds(101))));
  EXPECT_TRUE(book_.LossOf("h", AfterBoot(absl::Seconds(101)))->told);
  book_.OnPong(AfterBoot(absl::Seconds(103)), absl::Seconds(30), AfterBoot(absl::Seconds(103)));
  EXPECT_EQ(book_.LossOf("h", AfterBoot(absl::Seconds(120)))->reason, v1::LOSS_REASON_FORCED);
}

TEST_F(HoldBookTest, WhenTheSessionEndsAllIsLostAtOnceWhoeverEndedIt) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("a"), AfterBoot(absl::Seconds(101)));
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("b"), AfterBoot(absl::Seconds(101)));
  book_.OnSessionEnd("the connection was reset", /*told=*/false);
  EXPECT_FALSE(book_.IsHeld("a", AfterBoot(absl::Seconds(101))));
  EXPECT_EQ(book_.LossOf("b", AfterBoot(absl::Seconds(101)))->message, "the connection was reset");
  EXPECT_FALSE(book_.LossOf("b", AfterBoot(absl::Seconds(101)))->told);
  EXPECT_THAT(book_.TakeLost(), ElementsAre("a", "b"));
  EXPECT_EQ(book_.NextDeadline(), BootTime::Infinite());
}

TEST_F(HoldBookTest, AReentryNeedsAsManyReleases) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h"), AfterBoot(absl::Seconds(101)));
  book_.OnGrant(AfterBoot(absl::Seconds(102)), GrantOf("h"), AfterBoot(absl::Seconds(102)));
  book_.OnRelease("h");
  EXPECT_TRUE(book_.IsHeld("h", AfterBoot(absl::Seconds(103))));
  book_.OnRelease("h");
  EXPECT_FALSE(book_.IsHeld("h", AfterBoot(absl::Seconds(103))));
  EXPECT_FALSE(book_.LossOf("h", AfterBoot(absl::Seconds(103))).has_value());
}

TEST_F(HoldBookTest, TheShortestLeaseIsThatOfHoldsThatLive) {
  EXPECT_EQ(book_.ShortestLease(), std::nullopt);
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("a"), AfterBoot(absl::Seconds(101)));
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("b", absl::Seconds(3)),
                AfterBoot(absl::Seconds(101)));
  EXPECT_EQ(book_.ShortestLease(), absl::Seconds(3));
  book_.OnLost("b", v1::LOSS_REASON_FORCED);
  EXPECT_EQ(book_.ShortestLease(), absl::Seconds(30));
}

v1::SessionOpened Kept(const std::vector<v1::Grant>& grants) {
  v1::SessionOpened opened;
  for (const v1::Grant& grant : grants) *opened.add_kept() = grant;
  return opened;
}

TEST_F(HoldBookTest, WhatAResumeKeptCountsAsGrantedAnew) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h", absl::Seconds(6)),
                AfterBoot(absl::Seconds(101)));
  book_.OnResumed(AfterBoot(absl::Seconds(106)), Kept({GrantOf("h", absl::Seconds(5))}),
                  AfterBoot(absl::Seconds(106)));
  const BootTime end = AfterBoot(absl::Seconds(111) - SafetyMargin(absl::Seconds(5)));
  EXPECT_EQ(book_.ValidUntil("h", AfterBoot(absl::Seconds(107))), end);
  book_.OnRelease("h");
  EXPECT_FALSE(book_.IsHeld("h", AfterBoot(absl::Seconds(107)))) << "it was acquired once";
}

TEST_F(HoldBookTest, AResumeDoesNotBringBackWhatWasOverBefore) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h", absl::Seconds(2)),
                AfterBoot(absl::Seconds(101)));
  book_.OnResumed(AfterBoot(absl::Milliseconds(102'900)), Kept({GrantOf("h")}),
                  AfterBoot(absl::Seconds(104)));
  EXPECT_FALSE(book_.IsHeld("h", AfterBoot(absl::Seconds(104))));
  EXPECT_THAT(book_.TakeLost(), ElementsAre("h"));
}

TEST_F(HoldBookTest, WhatAResumeLostIsLostForTheDaemonsReason) {
  book_.OnGrant(AfterBoot(absl::Seconds(101)), GrantOf("h"), AfterBoot(absl::Seconds(101)));
  v1::SessionOpened opened;
  opened.add_lost()->set_hold_id("h");
  opened.mutable_lost(0)->set_reason(v1::LOSS_REASON_FORCED);
  book_.OnResumed(AfterBoot(absl::Seconds(102)), opened, AfterBoot(absl::Seconds(102)));
  EXPECT_EQ(book_.LossOf("h", AfterBoot(absl::Seconds(102)))->reason, v1::LOSS_REASON_FORCED);
}

TEST_F(HoldBookTest, TheNextDaemonIsToldOfAllUnderWhichSomebodyMayWork) {
  const BootTime now = AfterBoot(absl::Seconds(101));
  book_.OnGrant(now, GrantOf("held"), now, {.limit = 3, .feed = absl::Seconds(4)});
  book_.OnGrant(now, GrantOf("lost"), now);
  book_.OnGrant(now, GrantOf("released"), now);
  book_.OnLost("lost", v1::LOSS_REASON_FORCED);
  book_.OnRelease("released");
  std::vector<std::string> known;
  for (const v1::KnownHold& hold : book_.Known(now)) known.push_back(hold.hold_id());
  EXPECT_THAT(known, ElementsAre("held", "lost", "released"));
  EXPECT_EQ(book_.Known(now)[0].limit(), 3);
  EXPECT_EQ(FromMessage(book_.Known(now)[0].feed()), absl::Seconds(4));
  EXPECT_EQ(book_.KnownAs("released"), nullptr) << "its user has nothing to do with it any more";
  book_.OnLostAck("lost");
  book_.OnGivenBack("lost");
  book_.OnGivenBack("released");
  book_.OnGivenBack("held");  // as an inner release would
  EXPECT_EQ(book_.Known(now).size(), 1);
}

TEST_F(HoldBookTest, AnExpiredHoldIsInNoResume) {
  const BootTime now = AfterBoot(absl::Seconds(101));
  v1::Grant grant = GrantOf("h");
  *grant.mutable_max_hold_remaining() = ToMessage(absl::Seconds(1));
  book_.OnGrant(now, grant, now);
  book_.Advance(now + absl::Seconds(1));
  EXPECT_TRUE(book_.Known(now + absl::Seconds(1)).empty());
  EXPECT_TRUE(book_.LossOf("h", now + absl::Seconds(1))->at_max_hold);
}

TEST_F(HoldBookTest, AResumeCountsGrantsUntilTheirReleasesAreAnswered) {
  const BootTime now = AfterBoot(absl::Seconds(101));
  book_.OnGrant(now, GrantOf("h"), now);
  book_.OnGrant(now, GrantOf("h"), now);
  book_.OnRelease("h");
  EXPECT_EQ(book_.Known(now).at(0).count(), 2);
  EXPECT_TRUE(book_.Known(now).at(0).has_valid());
  book_.OnRelease("h");
  book_.OnGivenBack("h");
  EXPECT_EQ(book_.Known(now).at(0).count(), 1);
  EXPECT_FALSE(book_.Known(now).at(0).has_valid());
}

TEST_F(HoldBookTest, AStalledHoldIsListedUntilItsMaxHoldButReclaimedOnlyWhileValid) {
  const BootTime now = AfterBoot(absl::Seconds(101));
  v1::Grant grant = GrantOf("h", absl::Seconds(2));
  grant.set_fencing_token(7);
  *grant.mutable_max_hold_remaining() = ToMessage(absl::Seconds(5));
  book_.KeepExpiredHolds();
  book_.OnGrant(now, grant, now, {.feed = {}, .min_hold = absl::Seconds(3)});
  const v1::ValidGrant valid = book_.Known(now + absl::Seconds(1)).at(0).valid();
  EXPECT_EQ(valid.fencing_token(), 7);
  EXPECT_EQ(FromMessage(valid.max_hold_remaining()), absl::Seconds(4));
  EXPECT_EQ(FromMessage(valid.min_hold_remaining()), absl::Seconds(2));
  EXPECT_FALSE(book_.Known(now + absl::Seconds(2)).at(0).has_valid());
  EXPECT_EQ(book_.KnownCount(now + absl::Seconds(5)), 0);
}

TEST(DetachedHoldBook, OnlyTheLeaseCountsUntilAResumeBringsTheTtlBack) {
  const auto at = [](int seconds) { return AfterBoot(absl::Seconds(seconds)); };
  HoldBook book(SessionValidity(at(100), absl::Seconds(2), absl::ZeroDuration()));
  v1::SessionOpened opened;
  v1::Grant& grant = *opened.add_kept();
  grant.set_hold_id("h");
  *grant.mutable_lease() = ToMessage(absl::Seconds(30));
  book.OnGrant(at(100), grant, at(100));
  HoldBook late = book;
  late.ExtendToLeases(at(102));
  EXPECT_FALSE(late.IsHeld("h", at(102)));
  book.ExtendToLeases(at(101));
  EXPECT_EQ(book.ValidUntil("h", at(110)), at(130));
  book.OnResumed(at(110), opened, at(111));
  EXPECT_EQ(book.ValidUntil("h", at(111)), at(112));
}

TEST_F(HoldBookTest, TheFirstToEndIsOneThatLives) {
  EXPECT_EQ(book_.FirstToEnd(), "");
  const BootTime now = AfterBoot(absl::Seconds(101));
  book_.OnGrant(now, GrantOf("long"), now);
  book_.OnGrant(now, GrantOf("short", absl::Seconds(3)), now);
  EXPECT_EQ(book_.FirstToEnd(), "short");
  book_.OnLost("short", v1::LOSS_REASON_FORCED);
  EXPECT_EQ(book_.FirstToEnd(), "long");
}

}  // namespace
}  // namespace holdfast::client
