// SPDX-License-Identifier: Apache-2.0
//
// Watches, listings and reports while a minority of the servers is silent, empty or behind.
#include <gmock/gmock.h>

#include "src/store/redlock/votes.h"
#include "tests/unit/store_redlock/rig.h"

namespace holdfast::redlock {
namespace {

using Kind = KeyNews::Kind;
using Mood = FakeServer::Mood;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class ViewsTest : public RedlockRig {
 protected:
  ViewsTest() { Ask<Subscribed>(WatchOp{"default", ""}); }

  void Report(std::initializer_list<size_t> servers, Kind kind, const std::string& owner,
              int64_t token = 7) {
    KeyNews news;
    news.kind = kind;
    news.name = Hold(owner).name;
    news.owner = owner;
    news.token = token;
    if (kind != Kind::kWaiting) news.hold_id = Hold(owner).hold_id;
    StoreEvent event{StoreEvent::Kind::kNews, {}, {}, ""};
    event.news = std::make_shared<const KeyNews>(news);
    for (const size_t i : servers) servers_[i]->Publish(event);
    store_->Flush();
  }
  void Miss(size_t server) {
    servers_[server]->Publish({StoreEvent::Kind::kNewsMissed, {}, {}, ""});
  }
  // Since the last call.
  std::vector<std::string> Told() {
    static constexpr const char* kKinds[] = {"",     "granted", "released",
                                             "lost", "undone",  "waiting"};
    std::vector<std::string> told;
    for (const StoreEvent& event : std::exchange(listener_.events, {})) {
      if (event.kind == StoreEvent::Kind::kNewsMissed) told.emplace_back("gap");
      if (event.kind != StoreEvent::Kind::kNews) continue;
      told.push_back(
          absl::StrCat(kKinds[static_cast<int>(event.news->kind)], " ", event.news->owner));
    }
    return told;
  }
  std::vector<std::string> Listed() {
    std::vector<std::string> keys;
    ListOp op{"default", "", ""};
    do {
      const uint64_t id = Submit(op);
      Pass(absl::Milliseconds(150));
      const auto page = AnswerTo<ListPage>(id);
      for (const KeyReport& report : page.keys) keys.emplace_back(report.name.key);
      op.cursor = page.next_cursor;
    } while (!op.cursor.empty());
    std::sort(keys.begin(), keys.end());
    return keys;
  }
};

TEST_F(ViewsTest, AnEventIsToldOnceAndInOrderAlthoughTheFastestServerOmitsReleases) {
  Report({0}, Kind::kGranted, "a");
  Report({0}, Kind::kGranted, "b");
  for (const size_t i : {1, 2, 3, 4}) {
    Report({i}, Kind::kGranted, "a");
    Report({i}, Kind::kReleased, "a");
    Report({i}, Kind::kGranted, "b");
  }
  Report({0}, Kind::kLost, "a");
  Pass(absl::Seconds(5));
  EXPECT_THAT(Told(), ElementsAre("granted a", "released a", "granted b"));
}

TEST_F(ViewsTest, EqualWaitsAreCounted) {
  Report({0, 0, 1, 2, 1, 2, 3, 3}, Kind::kWaiting, "a");
  Miss(4);
  EXPECT_THAT(Told(), ElementsAre("waiting a", "waiting a"));
  Report({4}, Kind::kWaiting, "a");
  EXPECT_THAT(Told(), ElementsAre("waiting a"));
}

TEST_F(ViewsTest, WhatOneServerReportsIsToldIfAnInspectionConfirmsIt) {
  Ask<Granted>(Take(Hold("a")));
  Report({3}, Kind::kGranted, "a");
  Pass(absl::Seconds(1));
  Ask<Released>(Give(Hold("a")));
  Report({3}, Kind::kReleased, "a");
  Pass(absl::Seconds(1));
  EXPECT_THAT(Told(), ElementsAre("granted a", "released a"));
}

TEST_F(ViewsTest, ALossOnAMinorityIsNoneAndTheRealExpiryIsStillFound) {
  Ask<Granted>(Take(Hold("a")));
  Report({0, 1}, Kind::kLost, "a");
  Pass(absl::Seconds(29));
  EXPECT_THAT(Told(), IsEmpty());
  Pass(absl::Seconds(3));
  EXPECT_THAT(Told(), ElementsAre("lost a"));
}

TEST_F(ViewsTest, ALostVoteIsNoEventAndAnUnknownExpiryIsAGap) {
  Report({0}, Kind::kGranted, "a");
  Report({0}, Kind::kUndone, "a");
  Report({1}, Kind::kUndone, "b");
  Pass(absl::Seconds(1));
  EXPECT_THAT(Told(), IsEmpty());
  Report({0}, Kind::kLost, "c");
  Pass(absl::Seconds(1));
  EXPECT_THAT(Told(), ElementsAre("gap"));
}

TEST_F(ViewsTest, ATokenThatTurnsOutToBeWrongIsAGap) {
  Report({0, 1, 2}, Kind::kGranted, "a", /*token=*/7);
  Report({0, 1, 2}, Kind::kGranted, "a", /*token=*/8);
  EXPECT_THAT(Told(), ElementsAre("granted a", "gap"));
}

TEST_F(ViewsTest, AGrantHasTheTokenOfAQuorumAlthoughAGreaterOneCameFirst) {
  Report({0}, Kind::kGranted, "a", /*token=*/8);
  Report({1, 2, 3}, Kind::kGranted, "a", /*token=*/7);
  ASSERT_EQ(Events(StoreEvent::Kind::kNews), 1u);
  EXPECT_EQ(listener_.events.back().news->token, 7);
}

// A daemon learns of another daemon's watch only from the responses to its acquire.
class UnknownWatchTest : public RedlockRig {
 protected:
  // Servers 1 to 4 assign the same token, and server 0 a greater one. The last two are slow.
  uint64_t Vote() {
    for (FakeWallClock& wall : walls_) wall.millis = walls_[4].millis;
    walls_[0].millis += 1;
    for (FakeServer* server : servers_) server->Be(Mood::kSilent);
    const uint64_t id = Submit(Take(Hold("a")));
    published_ = servers_[4]->Look(Hold("a").name).token;
    StoreEvent audience{StoreEvent::Kind::kAudience, {}, {}, ""};
    audience.watched = true;
    for (const size_t i : {0, 1, 2}) {
      servers_[i]->Publish(audience);
      servers_[i]->Be(Mood::kFine);
    }
    store_->Flush();
    return id;
  }

  int64_t published_ = 0;
};

TEST_F(UnknownWatchTest, TheGrantHasTheTokenThatAQuorumHasPublished) {
  const uint64_t id = Vote();
  servers_[3]->Be(Mood::kFine);
  store_->Flush();
  EXPECT_EQ(AnswerTo<Granted>(id).token, published_);
  EXPECT_EQ(servers_[0]->Look(Hold("a").name).token, published_);
}

TEST_F(UnknownWatchTest, ASilentMinorityDelaysThatGrantOnlyBriefly) {
  const uint64_t id = Vote();
  Pass(absl::Milliseconds(100));
  EXPECT_GT(AnswerTo<Granted>(id).token, published_);
}

TEST_F(ViewsTest, OnlyAQuorumThatMayHaveMissedEventsIsAGap) {
  servers_[0]->Die();
  Miss(1);
  EXPECT_THAT(Told(), IsEmpty());
  Miss(2);
  EXPECT_THAT(Told(), ElementsAre("gap"));
}

TEST_F(ViewsTest, AListingHasEachValidLockOnceAndNoLeftover) {
  for (const size_t i : {2, 3, 4}) servers_[i]->Do(Take(Hold("a", "on the last")));
  for (const size_t i : {0, 1, 2}) servers_[i]->Do(Take(Hold("b", "on the first")));
  servers_[1]->Do(Take(Hold("c", "leftover")));
  EXPECT_THAT(Listed(), ElementsAre("on the first", "on the last"));
  servers_[0]->Be(Mood::kDeaf);
  EXPECT_THAT(Listed(), ElementsAre("on the first", "on the last"));
  servers_[0]->Be(Mood::kFine);
  servers_[2]->Die();
  servers_[2]->ComeBack(/*empty=*/true);
  EXPECT_THAT(Listed(), ElementsAre("on the first", "on the last"));
}

TEST_F(ViewsTest, AReportSaysForHowLongEndedReadersKeepAHeldKey) {
  AcquireOp first = Take(Hold("a"), Mode::kShared);
  first.min_hold = absl::Seconds(20);
  Ask<Granted>(first);
  Ask<Granted>(Take(Hold("b"), Mode::kShared));
  Ask<Released>(Give(Hold("a")));
  EXPECT_EQ(Ask<KeyReport>(InspectOp{Hold("a").name}).kept_for, absl::Seconds(20));
}

TEST(RefusalTest, NamesAFullSampleIfTheServersSampleDifferentHolders) {
  for (const size_t shift : {size_t{3}, limits::kMaxHoldersInAnswer}) {
    for (const size_t servers : {size_t{3}, size_t{5}}) {
      Votes votes{.servers = servers};
      for (size_t server = 0; server < votes.quorum(); ++server) {
        Busy busy;
        for (size_t i = 0; i < limits::kMaxHoldersInAnswer; ++i) {
          busy.holders.emplace_back().hold_id = absl::StrCat("hold-", server * shift + i);
        }
        votes.given.push_back({server, busy});
      }
      const Result refusal = RefusalOf(AcquireOp(), votes, absl::Milliseconds(1));
      EXPECT_EQ(std::get<Busy>(refusal).holders.size(), limits::kMaxHoldersInAnswer);
    }
  }
}

}  // namespace
}  // namespace holdfast::redlock
