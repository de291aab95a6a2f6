// SPDX-License-Identifier: Apache-2.0
//
// Where there is no room for all, what fits is done and each other request is refused alone.
#include "tests/unit/store_memory/memory_store_test.h"

namespace holdfast::memory {
namespace {

class FullDiskTest : public MemoryStoreTest {
 protected:
  FullDiskTest() { options_.max_bytes = 512 * 1024; }

  static AcquireOp Big(const std::string& key) {
    AcquireOp op = Take(Ref("alice", "hold", key), absl::Seconds(50));
    op.note = std::string(limits::kMaxNoteBytes, 'n');
    return op;
  }
  // Takes keys until there is no room for one more. Answers how many.
  int Fill() {
    for (int i = 0; i < 1000; ++i) {
      if (!std::holds_alternative<Granted>(Do(Big(absl::StrCat("key", i))).result)) return i;
    }
    return 0;
  }
  template <typename Op>
  void Add(Op op) {
    StoreRequest request;
    request.id = next_id_++;
    request.op = std::move(op);
    store_->Submit(std::move(request));
  }
  // In one turn.
  void Flush() {
    replies_.clear();
    events_.clear();
    store_->Flush();
  }
  template <typename T>
  int Count() const {
    int count = 0;
    for (const StoreReply& reply : replies_) count += std::holds_alternative<T>(reply.result);
    return count;
  }

  uint64_t next_id_ = 100;
};

TEST_F(FullDiskTest, WhatFitsIsDoneBesideWhatDoesNot) {
  Start();
  const int taken = Fill();
  ASSERT_GT(taken, 10);
  Do(SubscribeOp{{"default", "key1"}});
  Add(Big("new1"));
  Add(RenewOp{Ref("alice", "hold", "key0"), absl::Seconds(60)});
  Add(Big("new2"));
  Add(InspectOp{{"default", "key3"}});
  Add(Give(Ref("alice", "hold", "key1")));
  Add(SubscribeOp{{"default", "key3"}});
  Flush();
  ASSERT_EQ(replies_.size(), 6u);
  for (size_t i = 0; i < replies_.size(); ++i) EXPECT_EQ(replies_[i].id, 100 + i);
  for (const size_t refused : {0, 2}) {
    const auto* failure = std::get_if<StoreFailure>(&replies_[refused].result);
    ASSERT_NE(failure, nullptr) << refused;
    EXPECT_EQ(failure->kind, StoreFailureKind::kOutOfMemory);
    EXPECT_FALSE(failure->maybe_applied);
  }
  EXPECT_TRUE(std::holds_alternative<Renewed>(replies_[1].result));
  EXPECT_FALSE(std::get<KeyReport>(replies_[3].result).free());
  EXPECT_TRUE(std::get<Released>(replies_[4].result).freed);
  EXPECT_TRUE(std::holds_alternative<Subscribed>(replies_[5].result));
  ASSERT_EQ(events_.size(), 1u);
  EXPECT_EQ(events_[0].kind, StoreEvent::Kind::kWake);
  EXPECT_EQ(events_[0].name.key, "key1");

  Kill();
  Pass(absl::Seconds(55));
  Start();
  EXPECT_EQ(Token(Ref("bob", "other", "key0")), 0) << "the renewal was written";
  EXPECT_GT(Token(Ref("bob", "other", "key1")), 0);
  EXPECT_GT(Token(Ref("bob", "other", "new1")), 0);
}

TEST_F(FullDiskTest, AKeyThatManyHoldIsWrittenHoldByHoldAndCanEndAtOnce) {
  Start();
  const auto reader = [](int n) {
    AcquireOp op = Big("crowd");
    op.hold = Ref(absl::StrCat("reader", n), absl::StrCat("hold", n), "crowd");
    op.mode = Mode::kShared;
    return op;
  };
  int readers = 0;
  while (std::holds_alternative<Granted>(Do(reader(readers)).result)) ++readers;
  ASSERT_GT(readers, 40);
  EXPECT_TRUE(std::holds_alternative<Released>(Do(Give(reader(3).hold)).result));
  Do(RenewOp{reader(4).hold, absl::Seconds(60), Mode::kShared});
  Kill();
  Pass(absl::Seconds(55));
  Start();
  const auto report = std::get<KeyReport>(Do(InspectOp{{"default", "crowd"}}).result);
  ASSERT_EQ(report.holders.size(), 1u) << "the renewal was written";
  EXPECT_EQ(report.holders[0].hold_id, "hold4");
  EXPECT_EQ(report.holders[0].note.size(), limits::kMaxNoteBytes);
  EXPECT_TRUE(std::get<Released>(Do(Give(reader(4).hold)).result).freed);
  Kill();
  Start();
  EXPECT_TRUE(std::get<KeyReport>(Do(InspectOp{{"default", "crowd"}}).result).free());
}

TEST_F(FullDiskTest, ItIsSaidOnceAMinute) {
  int said = 0;
  options_.on_cannot_write = [&](const std::string&) { ++said; };
  Start();
  Fill();
  Do(Big("new"));
  EXPECT_EQ(said, 1);
  Pass(absl::Minutes(1));
  Fill();
  EXPECT_EQ(said, 2);
}

TEST_F(FullDiskTest, EveryKeyCanBeGivenBack) {
  Start();
  const int taken = Fill();
  for (int i = 0; i < taken; ++i) {
    Do(Big("new"));
    const StoreReply reply = Do(Give(Ref("alice", "hold", absl::StrCat("key", i))));
    ASSERT_TRUE(std::holds_alternative<Released>(reply.result)) << i << " of " << taken;
  }
}

TEST_F(FullDiskTest, AllAreGivenBackInOneTurnAndThereIsRoomAgain) {
  Start();
  const int taken = Fill();
  for (int i = 0; i < taken; ++i) Add(Give(Ref("alice", "hold", absl::StrCat("key", i))));
  Add(Big("new"));
  Flush();
  EXPECT_EQ(Count<Released>(), taken);
  EXPECT_EQ(Count<Granted>(), 1);
}

TEST_F(FullDiskTest, WhatIsOverMakesRoom) {
  Start();
  const int taken = Fill();
  Pass(absl::Seconds(50));
  Flush();
  for (int i = 0; i < taken / 2; ++i) {
    ASSERT_TRUE(std::holds_alternative<Granted>(Do(Big(absl::StrCat("new", i))).result)) << i;
  }
}

TEST_F(FullDiskTest, AKeyThatIsReleasedForTheNextIsNotLostWhereThatOneIsRefused) {
  Start();
  Fill();
  AcquireOp small = Take(Ref("bob", "small", "handed"));
  for (int i = 0; i < 30; ++i) Do(Give(Ref("alice", "hold", absl::StrCat("key", i))));
  ASSERT_GT(Token(small.hold), 0);
  AcquireOp next = Big("handed");
  next.hold.owner = "carol";
  next.attempt()->place = {"daemon", 1};
  next.attempt()->queue = QueueAction::kEnqueue;
  Do(next);
  Fill();
  while (std::holds_alternative<Granted>(
      Do(Take(Ref("dave", "hold", absl::StrCat("small", next_id_++)))).result)) {
  }
  next.attempt()->queue = QueueAction::kDequeue;
  Add(Give(small.hold));
  Add(next);
  Flush();
  ASSERT_EQ(replies_.size(), 2u);
  ASSERT_TRUE(std::holds_alternative<Released>(replies_[0].result));
  if (std::holds_alternative<StoreFailure>(replies_[1].result)) {
    const StoreReply look = Do(InspectOp{{"default", "handed"}});
    EXPECT_TRUE(std::get<KeyReport>(look.result).holders.empty());
  }
}

// Each refusal costs a transaction or several: others must not wait for all of them. A try takes a
// token.
TEST_F(FullDiskTest, ACrowdThatDoesNotFitIsNotTriedOneByOne) {
  Start();
  const int64_t before = Token(Ref("alice", "hold", "first"));
  const int taken = Fill();
  constexpr int kCrowd = 20'000;
  for (int i = 0; i < kCrowd; ++i) Add(Big(absl::StrCat("new", i)));
  for (int i = 0; i < taken; ++i) Add(Give(Ref("alice", "hold", absl::StrCat("key", i))));
  Flush();
  EXPECT_EQ(Count<StoreFailure>(), kCrowd);
  EXPECT_EQ(Count<Released>(), taken) << "what is behind the crowd is done";
  const int64_t tries = Token(Ref("alice", "hold", "last")) - before;
  EXPECT_GT(tries, kCrowd);
  EXPECT_LT(tries, kCrowd + 1000);
}

}  // namespace
}  // namespace holdfast::memory
