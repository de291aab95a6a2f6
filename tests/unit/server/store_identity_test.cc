// SPDX-License-Identifier: Apache-2.0
#include "server/front/store_identity.h"

#include <gtest/gtest.h>

namespace holdfast::server {
namespace {

struct StoreSetup {
  const char* url;
  const char* host = "one";
  const char* server_id = "";
  const char* prefix = "holdfast:";
};

bool IsSameStore(const StoreSetup& first, const StoreSetup& second) {
  StoreIdentity earlier;
  earlier.NoteServer(first.server_id);
  earlier.Configure(first.url, first.prefix, first.host);
  StoreIdentity later;
  later.Configure(second.url, second.prefix, second.host);
  later.NoteServer(second.server_id);
  return later.Matches(earlier.Encode());
}

TEST(StoreIdentityTest, ACommonServerMeansTheSameStore) {
  EXPECT_TRUE(IsSameStore({"redis://db:6379/0", "one", "a"}, {"rediss://DB:6379/0", "two", "b"}));
  EXPECT_TRUE(IsSameStore({"redis://db:6379/0", "one", "a"}, {"redis://alias:1/0", "two", "a"}));
  EXPECT_TRUE(IsSameStore({"redis://localhost:6379/0"}, {"redis://127.0.0.1:6379/0"}));
  EXPECT_TRUE(IsSameStore({"etcd://a:1,b:1/locks/"}, {"etcd://c:1,a:1/locks/"}));
  EXPECT_FALSE(IsSameStore({"etcd://a:1,b:1/locks/"}, {"etcd://c:1,d:1/locks/"}));
}

TEST(StoreIdentityTest, ADatabaseOrAPrefixIsAStoreOfItsOwn) {
  EXPECT_FALSE(IsSameStore({"redis://db:1/0", "one", "a"}, {"redis://db:1/1", "one", "a"}));
  EXPECT_FALSE(IsSameStore({"redis://db:1/0"}, {"redis://db:1/0", "one", "", "other:"}));
}

TEST(StoreIdentityTest, LocalStoresDifferBetweenHosts) {
  for (const char* url : {"memory:/state", "redis://127.0.0.1:6379/0", "redis+unix:///run/redis"}) {
    EXPECT_TRUE(IsSameStore({url, "one"}, {url, "one"})) << url;
    EXPECT_FALSE(IsSameStore({url, "one"}, {url, "two"})) << url;
  }
}

TEST(StoreIdentityTest, ARedlockIsAllOfItsServers) {
  const StoreSetup abc{"redlock:redis://a:1/0,redis://b:1/0,redis://c:1/0"};
  EXPECT_TRUE(IsSameStore(abc, {"redlock:redis://c:1/0,redis://a:1/0,redis://b:1/0"}));
  EXPECT_FALSE(IsSameStore(abc, {"redlock:redis://a:1/0,redis://b:1/0,redis://d:1/0"}));
}

}  // namespace
}  // namespace holdfast::server
