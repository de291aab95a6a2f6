// SPDX-License-Identifier: Apache-2.0
//
// A thousand who hold one key: what each step of it costs Redis has to do with what the step is
// about, and not with how many they are.
#include <gmock/gmock.h>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/limits.h"
#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

constexpr size_t kCrowd = limits::kMaxHoldsPerKey;

class CrowdTest : public RedisTest {
 protected:
  void SetUp() override {
    StartServer();
    if (server_ != nullptr) client_ = Up(NoGrace());
  }

  static AcquireOp Reader(size_t n, absl::Duration lease = absl::Seconds(25)) {
    AcquireOp op = Acquire(Hold("k", absl::StrCat("reader-", n)), lease, absl::StrCat("op-", n));
    op.mode = Mode::kShared;
    op.note = std::string(limits::kMaxNoteBytes, 'n');
    return op;
  }

  static AcquireOp Permit(size_t n, absl::Duration lease = absl::Seconds(25)) {
    AcquireOp op = Reader(n, lease);
    op.mode = Mode::kPermit;
    op.limit = kCrowd;
    return op;
  }

  void TakeAll(std::vector<AcquireOp> ops) {
    std::vector<uint64_t> ids;
    ids.reserve(ops.size());
    for (AcquireOp& op : ops) ids.push_back(client_->Submit(std::move(op)));
    for (const uint64_t id : ids) As<Granted>(client_->Wait(id));
  }

  void FillWith(AcquireOp (*make)(size_t, absl::Duration), size_t n) {
    std::vector<AcquireOp> ops;
    for (size_t i = 0; i < n; ++i) ops.push_back(make(i, absl::Seconds(25)));
    TakeAll(std::move(ops));
    before_ = WholeReads();
  }

  // How often the server was asked for all of a lock's hash. The daemon's periodic registration
  // reads a whole hash too, and is recognized by its call of INFO.
  int64_t WholeReads() {
    const std::string stats = Stats();
    const int64_t registrations = StatOf(stats, "info", ":calls=") - own_info_calls_;
    return StatOf(stats, "hgetall", ":calls=") - registrations;
  }
  // How often a script ran.
  int64_t Calls() { return CallsOf("evalsha"); }

  int64_t CallsOf(const std::string& command) { return StatOf(Stats(), command, ":calls="); }
  int64_t MicrosOf(const std::string& command) { return StatOf(Stats(), command, ",usec="); }

  std::string Stats() {
    ++own_info_calls_;
    return server_->Get({"INFO", "commandstats"});
  }
  static int64_t StatOf(const std::string& stats, const std::string& command,
                        const std::string& stat) {
    const std::string head = absl::StrCat("cmdstat_", command, ":");
    for (absl::string_view line : absl::StrSplit(stats, '\n')) {
      int64_t value = 0;
      if (!absl::StartsWith(line, head)) continue;
      line.remove_prefix(line.find(stat) + stat.size());
      EXPECT_TRUE(absl::SimpleAtoi(line.substr(0, line.find(',')), &value));
      return value;
    }
    return 0;
  }
  int64_t NewWholeReads() { return WholeReads() - before_; }

  // Ends leases of that length and less, without the server's own expiry of the key.
  void LetPass(absl::Duration lease) {
    const BootTime until = loop_.clock().Now() + lease + absl::Milliseconds(20);
    EXPECT_TRUE(loop_.RunUntil([&] { return loop_.clock().Now() > until; }));
  }

  std::unique_ptr<StoreClient> client_;
  int64_t own_info_calls_ = 0;
  int64_t before_ = 0;
};

TEST_F(CrowdTest, WhoComesGoesOrStaysDoesNotHaveAllOthersRead) {
  FillWith(Reader, kCrowd - 1);
  const AcquireOp last = Reader(kCrowd);
  for (int round = 0; round < 3; ++round) {
    const Granted granted = As<Granted>(client_->Ask(last));
    EXPECT_EQ(granted.owner_count, 1u);
    EXPECT_TRUE(granted.more_fit);
    As<Renewed>(client_->Ask(RenewOp{last.hold, absl::Seconds(25), Mode::kShared}));
    const Released released = As<Released>(client_->Ask(Release(last.hold)));
    EXPECT_EQ(released.owner_count, 0u);
    EXPECT_FALSE(released.freed) << "others read on";
    As<HoldGone>(client_->Ask(RenewOp{last.hold, absl::Seconds(25), Mode::kShared}));
  }
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, WhoTakesItOnceMoreDoesNotHaveAllOthersRead) {
  FillWith(Reader, kCrowd - 1);
  AcquireOp again = Reader(7);
  again.op_id = "again";
  EXPECT_EQ(As<Granted>(client_->Ask(again)).hold_count, 2u);
  again.hold.session = "s2";
  again.hold.hold_id = "second";
  again.op_id = "second";
  EXPECT_EQ(As<Granted>(client_->Ask(again)).owner_count, 3u);
  EXPECT_TRUE(As<Granted>(client_->Ask(again)).replayed);
  EXPECT_EQ(As<Released>(client_->Ask(Release(again.hold))).owner_count, 2u);
  EXPECT_EQ(As<Released>(client_->Ask(Release(Reader(7).hold, ReleaseKind::kAll))).owner_count, 0u);
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, AWriterIsToldOfSomeAndGivesUpWithoutAllBeingRead) {
  FillWith(Reader, kCrowd);
  AcquireOp writer = Acquire(Hold("k", "writer"));
  writer.attempt()->queue = QueueAction::kEnqueue;
  writer.attempt()->place = {"daemon", 1};
  const Busy busy = As<Busy>(client_->Ask(writer));
  ASSERT_EQ(busy.holders.size(), limits::kMaxHoldersInAnswer);
  EXPECT_GT(busy.free_in, absl::Seconds(20));
  EXPECT_EQ(busy.holders[0].note.size(), limits::kMaxNoteBytes);
  As<Busy>(client_->Ask(Reader(kCrowd + 1)));
  As<Released>(client_->Ask(
      PassOnOp{writer.hold.name, writer.attempt()->place, PassOnOp::Kind::kWriterGone}));
  const auto failure = As<StoreFailure>(client_->Ask(Reader(kCrowd + 1)));
  EXPECT_EQ(failure.kind, StoreFailureKind::kLimit) << "no more join than may";
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, PermitsAreCountedAndNotRead) {
  FillWith(Permit, kCrowd - 1);
  const Granted last = As<Granted>(client_->Ask(Permit(kCrowd)));
  EXPECT_FALSE(last.more_fit);
  const Busy busy = As<Busy>(client_->Ask(Permit(kCrowd + 1)));
  EXPECT_EQ(busy.holders.size(), limits::kMaxHoldersInAnswer);
  EXPECT_TRUE(As<Released>(client_->Ask(Release(Permit(3).hold))).freed);
  EXPECT_FALSE(As<Granted>(client_->Ask(Permit(kCrowd + 1))).more_fit);
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, ThoseWhoseLeaseIsOverCountAsGoneAndAreDroppedSomeAtATime) {
  std::vector<AcquireOp> ops;
  for (size_t n = 0; n + 1 < kCrowd; ++n) ops.push_back(Permit(n, absl::Milliseconds(600)));
  ops.push_back(Permit(kCrowd));  // has the server keep the hash
  TakeAll(std::move(ops));
  LetPass(absl::Milliseconds(600));
  before_ = WholeReads();
  const auto fields = [&] { return Fields("t:default:k").size(); };
  const size_t all = fields();
  before_ = WholeReads();
  const auto report = As<KeyReport>(client_->Ask(InspectOp{{"default", "k"}}));
  EXPECT_EQ(report.holds, 1u);
  EXPECT_EQ(report.holders.size(), 1u);
  EXPECT_TRUE(As<Granted>(client_->Ask(Permit(1))).more_fit);
  EXPECT_EQ(NewWholeReads(), 0);
  const size_t some = fields();
  EXPECT_LT(some, all);
  EXPECT_GT(some, all / 2);
  // Each drops more than it adds.
  for (size_t n = 0; n < kCrowd / 4; ++n) As<Granted>(client_->Ask(Permit(kCrowd + 2 + n)));
  const size_t left = 2 + kCrowd / 4;
  EXPECT_EQ(As<KeyReport>(client_->Ask(InspectOp{{"default", "k"}})).holds, left);
  EXPECT_EQ(server_->Get({"ZCOUNT", "t:#ends:default:k", "0", "+inf"}), absl::StrCat(left));
}

TEST_F(CrowdTest, AllAreReportedInSteps) {
  FillWith(Reader, kCrowd);
  const auto report = As<KeyReport>(client_->Ask(InspectOp{{"default", "k"}}));
  EXPECT_EQ(report.holds, kCrowd);
  absl::flat_hash_set<std::string> owners;
  for (const HolderState& holder : report.holders) owners.insert(holder.owner);
  EXPECT_EQ(owners.size(), kCrowd);
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, WhoWatchesIsToldWithoutAllBeingRead) {
  FillWith(Reader, kCrowd - 1);
  As<Subscribed>(client_->Ask(WatchOp{"default", ""}));
  const auto news = [&](KeyNews::Kind kind, const std::string& owner) {
    return loop_.RunUntil([&] {
      for (const StoreEvent& event : client_->events()) {
        if (event.news != nullptr && event.news->kind == kind && event.news->owner == owner) {
          return true;
        }
      }
      return false;
    });
  };
  before_ = WholeReads();
  const AcquireOp last = Reader(kCrowd);
  As<Granted>(client_->Ask(last));
  As<Released>(client_->Ask(Release(last.hold)));
  EXPECT_TRUE(news(KeyNews::Kind::kGranted, last.hold.owner));
  EXPECT_TRUE(news(KeyNews::Kind::kReleased, last.hold.owner));
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, WhatWasWrittenWithoutAnIndexIsCountedByTheNext) {
  FillWith(Reader, kCrowd - 1);
  server_->Run({"DEL", "t:#ends:default:k"});
  EXPECT_EQ(As<Granted>(client_->Ask(Reader(kCrowd))).owner_count, 1u);
  EXPECT_EQ(Field("t:default:k", "#c"), absl::StrCat(kCrowd));
  before_ = WholeReads();
  As<Released>(client_->Ask(Release(Reader(kCrowd).hold)));
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, WhatIsMuchWorkGoesOutInSeveralCalls) {
  FillWith(Reader, 400);
  const auto writers = [&] {
    std::vector<uint64_t> ids;
    for (size_t n = 0; n < 64; ++n) {
      AcquireOp op = Acquire(Hold("k", absl::StrCat("writer-", n)));
      ids.push_back(client_->Submit(std::move(op)));
    }
    for (const uint64_t id : ids) As<Busy>(client_->Wait(id));
  };
  writers();  // now it is known that many hold the key
  const int64_t before = Calls();
  writers();
  EXPECT_GE(Calls() - before, 32);
}

TEST_F(CrowdTest, WhoWasRemovedFromOutsideIsGoneWithTheNextRenewal) {
  FillWith(Permit, 20);
  server_->Run({"HDEL", "t:default:k", Permit(3).hold.owner});
  As<HoldGone>(client_->Ask(RenewOp{Permit(3).hold, absl::Seconds(25), Mode::kPermit}));
  EXPECT_EQ(As<KeyReport>(client_->Ask(InspectOp{{"default", "k"}})).holds, 19u);
  EXPECT_EQ(Field("t:default:k", absl::StrCat("#i", Permit(3).hold.owner)), "(nil)");
  EXPECT_EQ(server_->Get({"ZCARD", "t:#ends:default:k"}), "38") << "a hold and an owner each";
}

TEST_F(CrowdTest, NothingIsLeftBehindThem) {
  FillWith(Reader, kCrowd);
  std::vector<uint64_t> ids;
  for (size_t n = 0; n < kCrowd; ++n) ids.push_back(client_->Submit(Release(Reader(n).hold)));
  for (const uint64_t id : ids) As<Released>(client_->Wait(id));
  EXPECT_EQ(KeysLeft(), 0);
}

TEST_F(CrowdTest, AnOperatorsForceReadsOnlyWhomItIsAbout) {
  FillWith(Reader, kCrowd);
  const KeyName name{"default", "k"};
  EXPECT_EQ(As<Forced>(client_->Ask(ForceOp{name, "nobody"})).holds, 0u);
  const AcquireOp some = Reader(7);
  EXPECT_EQ(As<Forced>(client_->Ask(ForceOp{name, some.hold.hold_id, true})).holders.size(), 1u);
  As<HoldGone>(client_->Ask(RenewOp{some.hold, absl::Seconds(25), Mode::kShared}));

  const int64_t calls = Calls();
  const Forced all = As<Forced>(client_->Ask(ForceOp{name, ""}));
  EXPECT_EQ(all.holds, kCrowd - 1);
  EXPECT_EQ(all.holders.size(), limits::kMaxHoldersInAnswer);
  EXPECT_GT(Calls(), calls + 10) << "in steps, between which others have their turn";
  const auto renewed =
      As<Renewed>(client_->Ask(RenewOp{Reader(9).hold, absl::Seconds(30), Mode::kShared}));
  EXPECT_LE(renewed.lease_remaining, absl::Seconds(25));

  EXPECT_EQ(As<Forced>(client_->Ask(ForceOp{name, "", true})).holds, kCrowd - 1);
  EXPECT_EQ(NewWholeReads(), 0);
  EXPECT_TRUE(As<KeyReport>(client_->Ask(InspectOp{name})).free());
}

TEST_F(CrowdTest, OneOfAnOwnersManyHoldsIsRenewedAlone) {
  std::vector<AcquireOp> ops;
  for (size_t n = 0; n < limits::kMaxHoldsPerOwner; ++n) {
    ops.push_back(Acquire(Hold("k", "a", absl::StrCat("s", n)), absl::Seconds(20)));
    ops.back().min_hold = absl::Milliseconds(n % 2);
  }
  TakeAll(ops);
  before_ = WholeReads();
  for (const AcquireOp& op : ops) As<Renewed>(client_->Ask(RenewOp{op.hold, absl::Seconds(25)}));
  EXPECT_EQ(NewWholeReads(), 0);
}

TEST_F(CrowdTest, ALongLineIsServedFromItsHead) {
  // What the server's ZRANGE costs for a waiter that is served, in a line of so many.
  const auto cost = [&](const std::string& key, size_t places) {
    std::vector<std::string> line = {"ZADD", absl::StrCat("t:#line:default:", key)};
    for (size_t n = 1; n <= places; ++n) {
      line.push_back(absl::StrCat(n));
      line.push_back(absl::StrCat("daemon\x1f", n));
    }
    server_->Run(line);
    server_->Run({"CONFIG", "RESETSTAT"});
    for (uint64_t n = 1; n <= 10; ++n) {
      AcquireOp op = Acquire(Hold(key, absl::StrCat("waiter-", n)), absl::Seconds(20));
      op.attempt()->place = {"daemon", n};
      op.attempt()->queue = QueueAction::kDequeue;
      As<Granted>(client_->Ask(op));
      As<Released>(client_->Ask(Release(op.hold)));
    }
    return MicrosOf("zrange");
  };
  const int64_t few = cost("short", 20);
  EXPECT_LT(cost("long", 50'000), 20 * few + 2'000);
}

}  // namespace
}  // namespace holdfast::testing
