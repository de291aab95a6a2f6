// SPDX-License-Identifier: Apache-2.0
//
// Two databases of one server are two stores, though Redis' channels are of both.
#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

using Kind = StoreEvent::Kind;

class DatabasesTest : public RedisTest {
 protected:
  void SetUp() override {
    StartServer();
    first_ = Up(NoGrace());
    RedisStoreOptions options = NoGrace();
    options.url += "?db=1";
    second_ = Up(options);
  }

  // A waiter and a watcher hear what happens in `client`'s database.
  void Listen(StoreClient& client) {
    As<Subscribed>(client.Ask(SubscribeOp{{"default", "k"}}));
    As<Subscribed>(client.Ask(WatchOp{"default", ""}));
  }

  // A key that somebody waits for is taken and released.
  void TakeAndRelease(StoreClient& client) {
    AcquireOp op = Acquire(Hold("k", "a"), absl::Seconds(20));
    op.attempt()->others_wait = true;
    As<Granted>(client.Ask(op));
    As<Released>(client.Ask(Release(op.hold)));
  }

  std::unique_ptr<StoreClient> first_;
  std::unique_ptr<StoreClient> second_;
};

TEST_F(DatabasesTest, NobodyHearsOfAnother) {
  Listen(*first_);
  Listen(*second_);
  for (auto [client, other] :
       {std::pair(first_.get(), second_.get()), {second_.get(), first_.get()}}) {
    first_->ForgetEvents();
    second_->ForgetEvents();
    TakeAndRelease(*client);
    EXPECT_TRUE(client->WaitEvent(Kind::kNews).has_value());
    EXPECT_TRUE(client->WaitEvent(Kind::kWake).has_value());
    // What the server has published by now is there before its answer to this.
    As<Subscribed>(other->Ask(SubscribeOp{{"default", "another"}}));
    EXPECT_FALSE(other->HasEvent(Kind::kWake));
    EXPECT_FALSE(other->HasEvent(Kind::kNews));
    other->Submit(UnsubscribeOp{{"default", "another"}});
  }
}

}  // namespace
}  // namespace holdfast::testing
