// SPDX-License-Identifier: Apache-2.0
//
// What the conformance suite cannot see: what a request costs, what becomes of it where the service
// fails or refuses, and what stays behind.
#include "src/store/versioned/versioned_store.h"

#include <gtest/gtest.h>

#include <memory>
#include <random>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/support/fake_clocks.h"
#include "tests/support/local_service.h"
#include "tests/support/lock_requests.h"
#include "tests/support/test_loop.h"

namespace holdfast::versioned {
namespace {

using testing::Give;
using testing::LocalRecords;
using testing::LocalService;
using testing::Ref;
using testing::Result;
using testing::StoreClient;
using testing::Take;
using testing::TestLoop;

const KeyName kKey{"default", "key"};

class VersionedStoreTest : public ::testing::Test {
 protected:
  struct Daemon {
    LocalService* service;
    std::unique_ptr<StoreClient> client;
  };
  Daemon NewDaemon(const Clock* clock = nullptr) {
    auto service = std::make_unique<LocalService>(records_, loop_.uv());
    Daemon daemon{service.get(), nullptr};
    daemon.client = std::make_unique<StoreClient>(
        &loop_, MakeVersionedStore({.service = std::move(service),
                                    .clock = clock != nullptr ? clock : &loop_.clock(),
                                    .random = [this] { return random_(); }},
                                   loop_.uv()));
    EXPECT_TRUE(daemon.client->StartAndWait());
    return daemon;
  }
  template <typename T>
  T Ask(Daemon& daemon, decltype(StoreRequest::op) op) {
    const Result result = daemon.client->Ask(std::move(op));
    EXPECT_TRUE(std::holds_alternative<T>(result)) << "an answer of kind " << result.index();
    return std::holds_alternative<T>(result) ? std::get<T>(result) : T();
  }

  TestLoop loop_;
  std::mt19937_64 random_;
  const std::shared_ptr<LocalRecords> records_ = std::make_shared<LocalRecords>();
  Daemon one_ = NewDaemon();
  Daemon two_ = NewDaemon();
};

TEST_F(VersionedStoreTest, AnAcquireAndAReleaseCostOneWriteEachAndLeaveNothing) {
  for (int i = 0; i < 3; ++i) {
    Ask<Granted>(one_, Take(Ref("owner")));
    Ask<Released>(one_, Give(Ref("owner")));
  }
  EXPECT_EQ(one_.service->commits(), 6u);
  EXPECT_EQ(one_.service->reads(), 0u);
  EXPECT_TRUE(records_->records.empty());
}

// etcd forgets a listener after kWatchSpan, and other daemons then publish no events.
TEST_F(VersionedStoreTest, AWatchIsRefreshedUntilItEnds) {
  testing::FakeClock clock;
  Daemon watcher = NewDaemon(&clock);
  Ask<Subscribed>(watcher, WatchOp{"default", ""});
  for (size_t calls = 2; calls <= 3; ++calls) {
    clock.now = clock.now + limits::kWatchRefresh;
    ASSERT_TRUE(loop_.RunUntil([&] { return watcher.service->listen_calls() == calls; }));
  }
  watcher.client->Submit(UnwatchOp{});
  watcher.client->store().Flush();
  clock.now = clock.now + limits::kWatchRefresh;
  loop_.RunFor(absl::Milliseconds(1200));
  EXPECT_EQ(watcher.service->listen_calls(), 3U);
}

TEST_F(VersionedStoreTest, TheExpiryOfAHoldThatBeganInAGapIsReported) {
  Ask<Subscribed>(one_, WatchOp{"default", ""});
  AcquireOp take = Take(Ref("owner"));
  take.lease = absl::Seconds(1);
  take.attempt()->silent = true;
  Ask<Granted>(two_, take);
  two_.client->store().Stop();
  one_.service->MissNews();
  EXPECT_TRUE(one_.client->HasEvent(StoreEvent::Kind::kNewsMissed));
  const auto event = one_.client->WaitEvent(StoreEvent::Kind::kNews, absl::Seconds(20));
  ASSERT_TRUE(event.has_value());
  EXPECT_EQ(event->news->kind, KeyNews::Kind::kLost);
}

TEST_F(VersionedStoreTest, WhoFindsAKeyBusyWritesNothing) {
  Ask<Granted>(one_, Take(Ref("owner")));
  Ask<Busy>(two_, Take(Ref("other", "hold-2")));
  Ask<Busy>(two_, Take(Ref("other", "hold-2")));
  EXPECT_EQ(two_.service->commits(), 1u) << "it thought that the key was free, once";
  EXPECT_EQ(two_.service->reads(), 1u);
}

TEST_F(VersionedStoreTest, ALostAnswerIsFoundAgain) {
  AcquireOp take = Take(Ref("owner"));
  take.op_id = "op";
  for (const bool applied : {false, true}) {
    const uint64_t id = one_.client->Submit(take);
    one_.client->store().Flush();
    one_.service->Break(applied);
    const auto lost = std::get<StoreFailure>(one_.client->Wait(id));
    EXPECT_EQ(lost.kind, StoreFailureKind::kUnreachable);
    EXPECT_TRUE(lost.maybe_applied);
    EXPECT_TRUE(one_.client->HasEvent(StoreEvent::Kind::kDown));
    EXPECT_FALSE(Ask<StoreFailure>(one_, take).maybe_applied) << "while there is no connection";
    one_.client->ForgetEvents();
    one_.service->Mend();
    EXPECT_TRUE(one_.client->WaitEvent(StoreEvent::Kind::kUp).has_value());
    EXPECT_EQ(Ask<Granted>(one_, take).replayed, applied);
    EXPECT_EQ(Ask<Released>(one_, Give(Ref("owner"))).owner_count, 0u);
  }
}

TEST_F(VersionedStoreTest, WhatTheServiceRefusesIsNotDone) {
  for (const auto kind : {StoreFailureKind::kOutOfMemory, StoreFailureKind::kRefused}) {
    one_.service->Refuse({{kind, false, "no room"}});
    EXPECT_EQ(Ask<StoreFailure>(one_, Take(Ref("owner"))).kind, kind);
    EXPECT_TRUE(records_->records.empty());
  }
  Ask<Granted>(one_, Take(Ref("owner")));
  one_.service->Refuse({{StoreFailureKind::kRefused, false, "read-only"}});
  Ask<StoreFailure>(one_, Give(Ref("owner")));
  Ask<Busy>(two_, Take(Ref("other", "hold-2")));
  EXPECT_TRUE(Ask<Released>(one_, Give(Ref("owner"))).freed);
}

TEST_F(VersionedStoreTest, WhatNoDaemonWroteIsLeftAlone) {
  records_->records[kKey] = {"something else", ++records_->revision};
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(Ask<StoreFailure>(one_, Take(Ref("owner"))).kind, StoreFailureKind::kWrongType);
    EXPECT_EQ(Ask<StoreFailure>(one_, InspectOp{kKey}).kind, StoreFailureKind::kWrongType);
  }
  EXPECT_EQ(records_->records[kKey].value, "something else");
  records_->records.clear();
  Ask<Granted>(one_, Take(Ref("owner")));
}

// Each of those who ask stands in line, and so writes the record: what is left of the lease is told
// from daemon to daemon, and must not grow on the way.
TEST_F(VersionedStoreTest, ADeadHoldDoesNotLiveLongerForBeingWrittenAgain) {
  testing::FakeClock clock;
  const BootTime before = clock.now;
  Daemon holder = NewDaemon(&clock);
  Ask<Granted>(holder, Take(Ref("owner"), absl::Milliseconds(400)));
  holder.client->StopStore();
  Daemon two = NewDaemon(&clock);
  Daemon three = NewDaemon(&clock);
  for (int writes = 0; clock.now - before < absl::Seconds(5); ++writes) {
    AcquireOp take = Take(Ref("other", absl::StrCat("hold-", writes)));
    take.attempt()->place = {writes % 2 == 0 ? "daemon-2" : "daemon-3",
                             static_cast<uint64_t>(writes + 1)};
    take.attempt()->queue = QueueAction::kEnqueue;
    if (std::holds_alternative<Granted>((writes % 2 == 0 ? two : three).client->Ask(take))) break;
    clock.now = clock.now + absl::Microseconds(2500);
  }
  EXPECT_GE(clock.now - before, absl::Milliseconds(400));
  EXPECT_LT(clock.now - before, absl::Milliseconds(420));
}

TEST_F(VersionedStoreTest, WhoHoldsForAWhileHearsAtOnceThatAnotherDaemonEndsIt) {
  Ask<Granted>(one_, Take(Ref("owner")));
  ASSERT_TRUE(loop_.RunUntil([&] { return one_.service->watches(kKey); }));
  Ask<Forced>(two_, ForceOp{kKey, "", /*immediate=*/true});
  const auto forced = one_.client->WaitEvent(StoreEvent::Kind::kForced);
  ASSERT_TRUE(forced.has_value());
  EXPECT_EQ(forced->hold_id, "hold");
}

TEST_F(VersionedStoreTest, AHintMakesOnlyAHolderWatchAndSavesItsReleaseAConflict) {
  testing::FakeClock stopped;  // so that no hold is watched for its age
  Daemon holder = NewDaemon(&stopped);
  Ask<Granted>(holder, Take(Ref("owner")));
  holder.service->Hint(kKey);
  ASSERT_TRUE(loop_.RunUntil([&] { return holder.service->watches(kKey); }));
  AcquireOp wait = Take(Ref("other", "hold-2"));
  wait.attempt()->place = {"daemon-2", 1};
  wait.attempt()->queue = QueueAction::kEnqueue;
  const int64_t before = records_->revision;
  Ask<Busy>(two_, wait);
  ASSERT_GT(records_->revision, before) << "the waiter is in the record";
  Ask<KeyReport>(holder, InspectOp{{"default", "unrelated"}});  // comes after the change
  Ask<Released>(holder, Give(Ref("owner")));
  EXPECT_EQ(holder.service->commits(), 2U);

  holder.service->Hint(kKey);
  for (int i = 0; i < 2; ++i) Ask<KeyReport>(holder, InspectOp{{"default", "unrelated"}});
  EXPECT_FALSE(holder.service->watches(kKey));
}

TEST_F(VersionedStoreTest, ItsOwnReleaseIsNotTakenForAnothers) {
  Ask<Granted>(one_, Take(Ref("owner")));
  ASSERT_TRUE(loop_.RunUntil([&] { return one_.service->watches(kKey); }));
  Ask<Released>(one_, Give(Ref("owner")));
  Ask<KeyReport>(one_, InspectOp{kKey});
  EXPECT_FALSE(one_.client->HasEvent(StoreEvent::Kind::kForced));
}

TEST_F(VersionedStoreTest, WhatIsToldBesideAnOutdatedStateIsToldOnce) {
  Ask<Subscribed>(one_, WatchOp{"default", ""});
  Ask<Granted>(two_, Take(Ref("owner")));
  ASSERT_TRUE(one_.client->WaitEvent(StoreEvent::Kind::kNews).has_value());
  KeyNews news;
  news.kind = KeyNews::Kind::kWaiting;
  news.name = kKey;
  one_.client->Submit(TellOp{news});
  EXPECT_EQ(Ask<KeyReport>(one_, InspectOp{kKey}).holds, 1u) << "it thought that nobody has it";
  news.note = "the end";
  one_.client->Submit(TellOp{news});
  int told = 0;
  for (std::string note; note != "the end"; ++told) {
    const auto event = one_.client->WaitEvent(StoreEvent::Kind::kNews);
    ASSERT_TRUE(event.has_value());
    note = event->news->note;
  }
  EXPECT_EQ(told, 2);
}

TEST_F(VersionedStoreTest, AKeyThatWouldGrowTooLargeRefusesTheOneThatIsTooMuch) {
  AcquireOp take = Take(Ref("owner"));
  take.mode = Mode::kShared;
  int granted = 0;
  Result last;
  for (int i = 0; i < 100 && granted == i; ++i) {
    take.hold = Ref(absl::StrCat("reader-", i), absl::StrCat("hold-", i));
    take.note = std::string(100'000, 'n');
    take.op_id = "op";
    last = one_.client->Ask(take);
    granted += std::holds_alternative<Granted>(last) ? 1 : 0;
  }
  EXPECT_EQ(granted, 2);
  ASSERT_TRUE(std::holds_alternative<StoreFailure>(last));
  EXPECT_EQ(std::get<StoreFailure>(last).kind, StoreFailureKind::kLimit);
  EXPECT_TRUE(std::holds_alternative<Released>(one_.client->Ask(Give(Ref("reader-0", "hold-0")))));
}

TEST_F(VersionedStoreTest, WhatARequestLeavesBehindIsCleanedUp) {
  Ask<Granted>(one_, Take(Ref("owner"), absl::Milliseconds(100)));
  EXPECT_TRUE(loop_.RunUntil([&] { return records_->records.empty(); })) << "an expired lease";
  one_.client->Submit(Take(Ref("owner")));
  const uint64_t given = one_.client->Submit(Give(Ref("owner")));
  one_.client->Wait(given);
  EXPECT_TRUE(loop_.RunUntil([&] { return records_->records.empty(); }))
      << "taken and given at once";
}

}  // namespace
}  // namespace holdfast::versioned
