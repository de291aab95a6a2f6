// SPDX-License-Identifier: Apache-2.0
//
// What the service over PostgreSQL does when its server crashes, its connection stalls, or other
// daemons race with it. tests/e2e/stores/postgres_failover_test.py has the promotions.
#include <gmock/gmock.h>

#include <algorithm>
#include <random>

#include "absl/strings/str_cat.h"
#include "src/store/postgres/connection.h"
#include "src/store/postgres/postgres_service.h"
#include "tests/services/counter.h"
#include "tests/services/service_test.h"
#include "tests/support/postgres_server.h"
#include "tests/support/redis_server.h"
#include "tests/support/relay.h"

namespace holdfast::testing {
namespace {

class PostgresFaults : public ::testing::Test {
 protected:
  using Kind = versioned::Reply::Kind;
  void SetUp() override {
    server_ = PostgresServer::Start();
    ASSERT_NE(server_, nullptr) << "PostgreSQL did not start";
  }

  std::unique_ptr<ServiceClient> Connect(const std::string& url) {
    auto service = MakePostgresService({.url = url,
                                        .clock = &loop_.clock(),
                                        .wall_clock = &wall_clock_,
                                        .random = std::ref(random_)},
                                       loop_.uv());
    auto client = std::make_unique<ServiceClient>(&loop_, *std::move(service));
    EXPECT_TRUE(client->StartAndWait());
    return client;
  }

  // On a connection of the test's own. Returns the number of rows.
  int Sql(const std::string& sql) {
    if (admin_ == nullptr) {
      admin_ = *postgres::Connection::Open(postgres::ParsePostgresUrl(server_->url())->parameters);
    }
    const absl::StatusOr<postgres::Rows> rows = admin_->Run(postgres::Statement(sql), kTestTimeout);
    EXPECT_TRUE(rows.ok()) << rows.status();
    return rows.ok() ? rows->size() : -1;
  }

  TestLoop loop_;
  const MachineWallClock wall_clock_{};
  std::mt19937_64 random_{1};
  std::unique_ptr<PostgresServer> server_;
  std::unique_ptr<postgres::Connection> admin_;
};

TEST_F(PostgresFaults, NothingIsLostOrDoneTwiceInACrash) {
  Sql("ALTER ROLE holdfast SET synchronous_commit = off");
  const auto client = Connect(server_->url());
  std::vector<std::unique_ptr<Counter>> counters(300);  // more than one batch takes
  for (size_t i = 0; i < counters.size(); ++i) {
    counters[i] = std::make_unique<Counter>(client.get(), absl::StrCat("k", i));
  }
  for (int round = 0; round < 3; ++round) {
    const int64_t goal = counters[0]->count() + 10;
    const auto all_reach_it = [&] {
      for (const auto& counter : counters) {
        if (client->up) counter->Go();
      }
      return std::ranges::all_of(counters, [&](const auto& one) { return one->count() >= goal; });
    };
    ASSERT_TRUE(loop_.RunUntil(all_reach_it)) << "round " << round;
    server_->Crash();
    ASSERT_TRUE(server_->Launch());
  }
  for (const auto& counter : counters) EXPECT_EQ(counter->fault(), "");
}

TEST_F(PostgresFaults, AWriteOfAnAbandonedConnectionIsNeverCarriedOut) {
  const int port = FreePort();
  Relay proxy(port, server_->port());
  const auto client = Connect(server_->url(port) + "?sslmode=disable");
  // The first sweep must be over, or the write would wait behind it and never be sent.
  for (int i = 0; i < 3; ++i) ASSERT_EQ(client->Read("k").kind, Kind::kDone);
  proxy.HoldBack();
  const versioned::Reply reply = client->Commit("k", {}, "late");
  ASSERT_EQ(reply.kind, Kind::kFailed);
  ASSERT_TRUE(reply.failure.maybe_applied);
  ASSERT_TRUE(loop_.RunUntil([&] { return client->up; }));
  // The old connection was closed only now. The proxy reads its last message meanwhile.
  ASSERT_EQ(client->Read("k").kind, Kind::kDone);
  ASSERT_GT(proxy.Deliver(), 0U);
  const std::string backends = "SELECT FROM pg_stat_activity WHERE application_name = 'holdfastd'";
  ASSERT_TRUE(loop_.RunUntil([&] { return Sql(backends) == 1; }));
  EXPECT_FALSE(client->Read("k").now.version.exists());
}

TEST_F(PostgresFaults, ASlowCreationGetsAGreaterRevisionThanTheRecordThatCameAndWent) {
  const auto slow = Connect(server_->url());
  const auto fast = Connect(server_->url());
  // It stops between drawing its revision and inserting its row.
  Sql(R"(CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 AS $$
         BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END $$)");
  Sql("CREATE TRIGGER gate BEFORE INSERT ON holdfast.records FOR EACH ROW "
      "WHEN (NEW.value = 'slow') EXECUTE FUNCTION gate()");
  Sql("SELECT pg_advisory_lock(1)");
  std::optional<versioned::Reply> created;
  slow->service().Commit(
      {.name = {"default", "k"}, .expected = {}, .value = "slow", .keep = kTestTimeout},
      [&](const versioned::Reply& reply) { created = reply; });
  ASSERT_TRUE(loop_.RunUntil([&] { return Sql("SELECT FROM pg_locks WHERE NOT granted") == 1; }));
  const versioned::Version between = fast->Commit("k", {}, "fast").now.version;
  ASSERT_EQ(fast->Commit("k", between, "").kind, Kind::kDone);
  Sql("SELECT pg_advisory_unlock(1)");
  ASSERT_TRUE(loop_.RunUntil([&] { return created.has_value(); }));
  EXPECT_GT(created->now.version.revision, between.revision);
}

TEST_F(PostgresFaults, AQueuedWriteWithoutEventsIsRefusedOnceAnotherDaemonListens) {
  const auto writer = Connect(server_->url());
  const auto listener = Connect(server_->url());
  // The first sweep must be over, so that the read below is sent at once.
  for (int i = 0; i < 3; ++i) ASSERT_EQ(writer->Read("k").kind, Kind::kDone);
  ASSERT_EQ(Sql("UPDATE holdfast.sessions SET listens_until = now() + interval '1 hour' "
                "WHERE daemon = (SELECT id FROM holdfast.daemons ORDER BY joined DESC LIMIT 1) "
                "RETURNING daemon"),
            1);
  // The read's response tells the writer of the listener, while the write waits behind it.
  writer->service().Read({"default", "k"}, [](const versioned::Reply& /*reply*/) {});
  writer->service().Flush();
  EXPECT_EQ(writer->Commit("k", {}, "1").kind, Kind::kConflict);
  EXPECT_EQ(writer->Commit("k", {}, "1", "created").kind, Kind::kDone);
}

TEST_F(PostgresFaults, AReadIsAnsweredBetweenFullBatchesOfWrites) {
  const auto client = Connect(server_->url());
  ASSERT_EQ(client->Commit("read", {}, "found").kind, Kind::kDone);
  std::vector<std::unique_ptr<Counter>> counters(600);
  for (size_t i = 0; i < counters.size(); ++i) {
    counters[i] = std::make_unique<Counter>(client.get(), absl::StrCat("k", i));
    counters[i]->Go();
  }
  for (int i = 0; i < 10; ++i) ASSERT_EQ(client->Read("read").now.value, "found");
  for (const auto& counter : counters) counter->Stop();
  ASSERT_TRUE(loop_.RunUntil([&] { return std::ranges::all_of(counters, &Counter::idle); }));
  for (size_t i = 0; i < counters.size(); ++i) {
    EXPECT_EQ(counters[i]->fault(), "");
    EXPECT_EQ(client->Read(absl::StrCat("k", i)).now.value, absl::StrCat(counters[i]->count()));
  }
}

TEST_F(PostgresFaults, AWriteIsAnsweredWhileReadsKeepComing) {
  std::function<void()> read;
  const auto client = Connect(server_->url());
  read = [&] {
    client->service().Read({"default", "read"}, [&](const versioned::Reply& reply) {
      if (reply.kind == Kind::kDone) read();
    });
  };
  read();
  EXPECT_EQ(client->Commit("k", {}, "1").kind, Kind::kDone);
}

TEST_F(PostgresFaults, OnlyTheDaemonThatGrantedAKeyIsToldOfANewWatcher) {
  const auto holder = Connect(server_->url());
  const auto other = Connect(server_->url());
  const auto waiter = Connect(server_->url());
  const auto write = [](ServiceClient& client, const versioned::Version& expected) {
    versioned::Change change{
        .name = {"default", "k"}, .expected = expected, .value = "held", .keep = kTestTimeout};
    change.owners = {{.token = 1, .lease = kTestTimeout}};
    change.new_owner = !expected.exists();
    return client.Ask([&](auto on_reply) { client.service().Commit(change, std::move(on_reply)); });
  };
  ASSERT_EQ(write(*other, write(*holder, {}).now.version).kind, Kind::kDone);
  ASSERT_EQ(waiter->Watch("k").kind, Kind::kDone);
  // A read also fetches the inbox.
  for (ServiceClient* client : {holder.get(), other.get(), waiter.get()}) client->Read("unrelated");
  EXPECT_THAT(holder->wanted, ::testing::ElementsAre("k"));
  EXPECT_THAT(other->wanted, ::testing::IsEmpty());
  EXPECT_THAT(waiter->wanted, ::testing::IsEmpty());
}

}  // namespace
}  // namespace holdfast::testing
