// SPDX-License-Identifier: Apache-2.0
#include "client/lib/command_book.h"

#include <gtest/gtest.h>

#include "client/lib/convert.h"
#include "src/base/limits.h"

namespace holdfast::client {
namespace {

BootTime At(double seconds) { return BootTime() + absl::Seconds(seconds); }

v1::SessionCommand Acquire(absl::Duration wait) {
  v1::SessionCommand command;
  command.mutable_acquire()->set_key("key");
  *command.mutable_acquire()->mutable_wait() = ToMessage(wait);
  return command;
}

v1::SessionCommand Release() {
  v1::SessionCommand command;
  command.mutable_release()->set_hold_id("h");
  return command;
}

TEST(CommandBook, WhatHadNoAnswerIsSentAgainUnderTheSameCommandId) {
  CommandBook book("random-");
  const uint64_t acquire = book.Begin(Acquire(absl::Seconds(30)), At(100));
  const uint64_t release = book.Begin(Release(), At(100));
  const auto first = book.SendNew(At(100));
  ASSERT_EQ(first.size(), 2);
  EXPECT_NE(first[0].acquire().command_id(), first[1].release().command_id());
  book.Find(release)->reply.emplace();
  const auto again = book.SendAgain(At(105));
  ASSERT_EQ(again.size(), 1);
  EXPECT_EQ(again[0].request_id(), acquire);
  EXPECT_EQ(again[0].acquire().command_id(), first[0].acquire().command_id());
  EXPECT_TRUE(first[0].acquire().new_owner());
  EXPECT_FALSE(again[0].acquire().new_owner());
  EXPECT_EQ(book.Find(acquire)->sent, At(105)) << "a grant counts from here";
  EXPECT_TRUE(book.Find(acquire)->again);
}

TEST(CommandBook, AWaitGoesOnAndDoesNotBeginAnew) {
  CommandBook book("random-");
  book.Begin(Acquire(absl::Seconds(30)), At(100));
  book.SendNew(At(101));
  for (const double now : {110.0, 125.0}) {
    const v1::AcquireRequest again = book.SendAgain(At(now)).at(0).acquire();
    EXPECT_EQ(FromMessage(again.waited_before()), absl::Seconds(now - 100));
    EXPECT_EQ(FromMessage(again.wait()), absl::Seconds(130 - now));
  }
  EXPECT_EQ(FromMessage(book.SendAgain(At(200)).at(0).acquire().wait()), absl::ZeroDuration());
}

TEST(CommandBook, WhatCameWhileThereWasNoStreamIsNew) {
  CommandBook book("random-");
  book.Begin(Acquire(absl::Seconds(30)), At(100));
  EXPECT_TRUE(book.SendAgain(At(101)).empty());
  const auto sent = book.SendNew(At(102));
  ASSERT_EQ(sent.size(), 1);
  EXPECT_FALSE(sent[0].acquire().has_waited_before());
  EXPECT_TRUE(book.SendNew(At(103)).empty());
}

TEST(CommandBook, AnAcquireThatNobodyWaitsForIsSentAgainWithoutAWait) {
  CommandBook book("random-");
  const uint64_t id = book.Begin(Acquire(absl::Seconds(30)), At(100));
  book.SendNew(At(100));
  EXPECT_TRUE(book.GiveUp(id)) << "the daemon may have it";
  const auto again = book.SendAgain(At(105));
  ASSERT_EQ(again.size(), 1);
  EXPECT_TRUE(again[0].has_acquire());
  EXPECT_EQ(FromMessage(again[0].acquire().wait()), absl::ZeroDuration());
  book.ForgetAbandonedAcquires();
  EXPECT_TRUE(book.IsRecovering());
}

TEST(CommandBook, AnAbandonedAcquireThatDoesNotFitIntoAResumeFollowsIt) {
  CommandBook book("random-");
  for (size_t i = 0; i <= limits::kMaxCommandsPerMessage; ++i) {
    book.Begin(Acquire(absl::Seconds(30)), At(100));
  }
  for (const auto& command : book.SendNew(At(100))) book.GiveUp(command.request_id());
  EXPECT_EQ(book.SendAgain(At(101)).size(), limits::kMaxCommandsPerMessage);
  const auto rest = book.SendNew(At(102), /*late=*/true);
  ASSERT_EQ(rest.size(), 1);
  EXPECT_EQ(FromMessage(rest[0].acquire().wait()), absl::ZeroDuration());
}

TEST(CommandBook, ALargeResumeHasReleasesFirstAndNoGapsAndTheRestFollows) {
  CommandBook book("random-");
  for (size_t i = 0; i < limits::kMaxCommandsPerMessage; ++i) {
    book.Begin(Acquire(absl::Seconds(30)), At(100));
    book.NewRequestId();
  }
  book.Begin(Release(), At(100));
  const auto first = book.SendNew(At(100));
  const auto again = book.SendAgain(At(101));
  ASSERT_EQ(again.size(), limits::kMaxCommandsPerMessage);
  EXPECT_EQ(again.front().release().command_id(), first.back().release().command_id());
  const auto rest = book.SendNew(At(102), /*late=*/true);
  ASSERT_EQ(rest.size(), 1);
  EXPECT_EQ(rest[0].acquire().command_id(), first[again.size() - 1].acquire().command_id());
  EXPECT_EQ(rest[0].request_id(), again.front().request_id() + again.size());
}

TEST(CommandBook, AnAcquireThatNeverWentOutNeedsNoCancel) {
  CommandBook book("random-");
  EXPECT_FALSE(book.GiveUp(book.Begin(Acquire(absl::Seconds(30)), At(100))));
  EXPECT_TRUE(book.SendNew(At(100)).empty());
}

TEST(CommandBook, AReleaseIsDoneAlsoWhereNobodyWaitsForIt) {
  CommandBook book("random-");
  EXPECT_FALSE(book.GiveUp(book.Begin(Release(), At(100))));
  EXPECT_EQ(book.SendNew(At(100)).size(), 1);
  EXPECT_EQ(book.SendAgain(At(105)).size(), 1);
}

TEST(CommandBook, ACommandKeepsAnIdOfItsUsersAndGetsNoneWhereNothingIsSentAgain) {
  v1::SessionCommand command = Release();
  command.mutable_release()->set_command_id("mine");
  CommandBook book("random-");
  book.Begin(command, At(100));
  EXPECT_EQ(book.SendNew(At(100)).at(0).release().command_id(), "mine");
  CommandBook plain("");
  plain.Begin(Release(), At(100));
  EXPECT_EQ(plain.SendNew(At(100)).at(0).release().command_id(), "");
}

}  // namespace
}  // namespace holdfast::client
