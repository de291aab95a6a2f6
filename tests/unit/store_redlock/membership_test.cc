// SPDX-License-Identifier: Apache-2.0
//
// Daemons with different server lists. Each letter is a server, and its capital a second name.
#include "src/store/redlock/membership.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <bit>
#include <deque>
#include <random>

#include "absl/strings/ascii.h"
#include "tests/support/fake_clocks.h"

namespace holdfast::redlock {
namespace {

constexpr absl::Duration kListLease = absl::Seconds(10);

using ListTable = std::map<std::string, std::pair<Directory::Change, BootTime>>;

// A connection that has only a directory. Each Flush() runs one request.
class ListLink final : public Store, public Directory {
 public:
  ListLink(char name, const Clock* clock) : name_(name), clock_(*clock) {}

  void Connect(ListTable* table, const std::string& id) {
    table_ = table;
    StoreEvent event{
        table != nullptr ? StoreEvent::Kind::kUp : StoreEvent::Kind::kDown, {}, {}, ""};
    event.server_id = id;
    listener_->OnStoreEvent(std::move(event));
  }
  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    return absl::OkStatus();
  }
  void Submit(StoreRequest /*request*/) override { FAIL(); }
  void Flush() override {
    if (silent || pending_.empty()) return;
    pending_.front()();
    pending_.pop_front();
  }
  Directory* directory() override { return this; }
  std::string Describe() const override { return {name_}; }
  void Stop() override {}

  void Write(Change change, OnDone done) override {
    pending_.emplace_back([this, table = table_, change, done] {
      (*table)[change.name] = {change, clock_.Now()};
      done(absl::OkStatus());
    });
  }
  void Get(Table /*table*/, std::vector<std::string> /*names*/, OnEntries /*done*/) override {
    FAIL();
  }
  void List(Table /*table*/, OnEntries done) override {
    pending_.emplace_back([this, table = table_, done] {
      std::vector<Entry> entries;
      for (const auto& [name, stored] : *table) {
        const absl::Duration age = clock_.Now() - stored.second;
        if (age < stored.first.keep) entries.push_back({name, stored.first.value, age});
      }
      done(entries);
    });
  }

  bool silent = false;

 private:
  const char name_;
  const Clock& clock_;
  ListTable* table_ = nullptr;
  StoreListener* listener_ = nullptr;
  std::deque<std::function<void()>> pending_;
};

class MembershipTest : public ::testing::Test {
 protected:
  struct Daemon final : Member::Owner {
    explicit Daemon(const RedlockOptions& options) : membership(members, options) {}
    void OnMemberEvent(size_t member, StoreEvent /*event*/) override {
      membership.OnServerChanged(member);
    }
    bool grants() const { return membership.joined() && membership.obstacle().empty(); }

    Members members;
    std::vector<ListLink*> links;
    Membership membership;
    bool runs = true;
  };

  Daemon& Start(const std::string& names) {
    Daemon& daemon = daemons_.emplace_back(options_);
    for (size_t i = 0; i < names.size(); ++i) {
      auto link = std::make_unique<ListLink>(names[i], &clock_);
      daemon.links.push_back(link.get());
      daemon.members.push_back(
          std::make_unique<Member>(i, std::move(link), kListLease, clock_, &daemon));
    }
    daemon.membership.Start();
    for (size_t i = 0; i < names.size(); ++i) {
      EXPECT_TRUE(daemon.members[i]->Start().ok());
      Connect(daemon, i, absl::ascii_tolower(names[i]));
    }
    return daemon;
  }
  void Connect(Daemon& daemon, size_t link, char server) {
    daemon.links[link]->Connect(&tables_[server], {server});
  }
  // Runs requests in a random order, and checks `holds` after each step.
  void Run(
      absl::Duration span = absl::Seconds(1),
      const std::function<bool()>& holds = [] { return true; }) {
    for (const BootTime end = clock_.now + span; clock_.now < end;) {
      clock_.now = clock_.now + absl::Milliseconds(10);
      for (Daemon& daemon : daemons_) {
        if (!daemon.runs) continue;
        daemon.links[chance_() % daemon.links.size()]->Flush();
        if (daemon.membership.due() <= clock_.now) daemon.membership.Advance(/*may_join=*/true);
      }
      ASSERT_TRUE(holds());
    }
  }

  holdfast::testing::FakeClock clock_;
  std::mt19937_64 chance_;
  RedlockOptions options_{kListLease, [this] { return chance_(); }, &clock_};
  std::map<char, ListTable> tables_;
  std::deque<Daemon> daemons_;
};

TEST(ServerListTest, TheQuorumRuleAgreesWithTryingEverySplit) {
  const auto has_quorum = [](unsigned list, unsigned side) {
    return 2 * std::popcount(list & side) > std::popcount(list);
  };
  for (size_t ours = kMinRedlockServers; ours <= kMaxRedlockServers; ++ours) {
    for (size_t theirs = kMinRedlockServers; theirs <= kMaxRedlockServers; ++theirs) {
      for (size_t shared = 0; shared <= std::min(ours, theirs); ++shared) {
        bool found = false;
        for (unsigned side = 0; side < 1U << (ours + theirs - shared); ++side) {
          found |= has_quorum((1U << ours) - 1, side) &&
                   has_quorum(((1U << theirs) - 1) << (ours - shared), ~side);
        }
        EXPECT_EQ(QuorumsCanBeDisjoint(ours, theirs, shared), found) << ours << theirs << shared;
      }
    }
  }
}

TEST(ServerListTest, TheStoredFormatIsStable) {
  const auto list = DecodeServerList("5000\na\\tb\tx/0,y/0\t1\tlater field\nc\t\t0");
  EXPECT_EQ(EncodeServerList(list.value_or(ServerList())), "5000\na\\tb\tx/0,y/0\t1\nc\t\t0");
  for (const char* text : {"", "5000", "-1\na\t\t0", "5000\na"})
    EXPECT_FALSE(DecodeServerList(text));
}

TEST_F(MembershipTest, ANewcomerJoinsOnlyIfAllQuorumsOverlapAndDisturbsNobody) {
  const Daemon& first = Start("abc");
  Run();
  const std::map<std::string, bool> joins = {{"cba", true},  {"ABC", true},  {"abcd", true},
                                             {"abd", false}, {"ade", false}, {"abcde", false}};
  for (const auto& [list, expected] : joins) {
    const Daemon& newcomer = Start(list);
    Run(3 * kListLease, [&] { return first.grants(); });
    EXPECT_EQ(newcomer.membership.joined(), expected) << list;
  }
}

TEST_F(MembershipTest, OfTwoThatStartTogetherExactlyOneJoins) {
  for (int round = 0; round < 50; ++round) {
    daemons_.clear();
    tables_.clear();
    const Membership& one = Start("abc").membership;
    const Membership& other = Start("abd").membership;
    Run(15 * kListLease, [&] { return !(one.joined() && other.joined()); });
    EXPECT_TRUE(one.joined() || other.joined());
  }
}

TEST_F(MembershipTest, APausedDaemonCountsUntilItsLeasesEndAndThenHasToJoinAgain) {
  Daemon& paused = Start("abc");
  Run();
  paused.runs = false;
  const Daemon& next = Start("abd");
  Run();
  for (auto& [server, table] : tables_) table.clear();
  Run(1.7 * kListLease, [&] { return !next.membership.joined(); });
  Run(kListLease / 2);
  paused.runs = true;
  Run(kListLease, [&] { return next.grants() && !paused.membership.joined(); });
}

TEST_F(MembershipTest, DaemonsThatMeetLateStopGrantingAndKeepRenewing) {
  Daemon& one = Start("abc");
  Daemon& other = Start("abd");
  one.links[1]->Connect(nullptr, "");
  other.links[0]->Connect(nullptr, "");
  Run();
  Connect(one, 1, 'b');
  Run(kListLease / 5);
  EXPECT_FALSE(one.grants() || other.grants());
  EXPECT_TRUE(one.membership.joined() && other.membership.joined());
}

TEST_F(MembershipTest, OneNameForTwoRunningServersIsNoSharedServer) {
  Start("abc");
  Run(kListLease);
  Daemon& moved = Start("abc");
  Connect(moved, 2, 'd');
  Run(kListLease);
  EXPECT_FALSE(moved.grants());
}

TEST_F(MembershipTest, ARestartThatDaemonsNoticeAtDifferentTimesIsNoConflict) {
  Daemon& one = Start("abc");
  Daemon& other = Start("ABC");
  Run();
  const auto both_grant = [&] { return one.grants() && other.grants(); };
  other.links[2]->Connect(nullptr, "");
  Connect(one, 2, 'd');
  Run(3 * kListLease, both_grant);
  Connect(other, 2, 'd');
  Run(3 * kListLease, both_grant);
}

TEST_F(MembershipTest, ASilentServerIsAwaitedOnlyBriefly) {
  Daemon& daemon = Start("abc");
  daemon.links[0]->silent = true;
  Run(absl::Seconds(2), [&] { return !daemon.membership.joined(); });
  Run(absl::Seconds(3));
  EXPECT_TRUE(daemon.grants());
}

TEST_F(MembershipTest, ASlowServerWithAConflictingListIsStillHeard) {
  Start("abc");
  Run();
  Daemon& newcomer = Start("cde");
  const auto stays_out = [&] { return !newcomer.membership.joined(); };
  newcomer.links[0]->silent = true;
  Run(absl::Seconds(1.5), stays_out);
  newcomer.links[0]->silent = false;
  Run(kListLease, stays_out);
}

TEST_F(MembershipTest, DaemonsWithOneListShareAnEntry) {
  for (int i = 0; i < 20; ++i) Start("abc");
  Run();
  EXPECT_EQ(tables_['a'].size(), 1U);
}

}  // namespace
}  // namespace holdfast::redlock
