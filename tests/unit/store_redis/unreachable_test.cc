// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/unreachable.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cerrno>
#include <cstring>

namespace holdfast::redis {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

RedisUrl Url() {
  RedisUrl url;
  url.host = "db.example";
  url.user = "alice";
  url.password = "s3cret";
  url.key_file = "/etc/private.pem";
  return url;
}

TEST(Unreachable, AServerThatRepeatsTheLoginIsNotQuoted) {
  for (const char* answer :
       {"ERR unknown command `AUTH`, with args beginning with: `alice`, `s3cret`, ",
        "ERR wrong number of arguments: s3cret"}) {
    EXPECT_THAT(WhyNoLogin(Url(), answer), HasSubstr("rejected the login"));
    EXPECT_THAT(WhyNoLogin(Url(), answer), Not(HasSubstr("s3cret")));
  }
}

TEST(Unreachable, APasswordOfAnyVersionThatIsWrongIsOneClass) {
  for (const char* answer :
       {"WRONGPASS invalid username-password pair or user is disabled.", "ERR invalid password"}) {
    EXPECT_THAT(WhyNoLogin(Url(), answer), HasSubstr("rejected the password"));
  }
  EXPECT_THAT(WhyNoDatabase(Url(), "NOAUTH Authentication required."),
              HasSubstr("requires a password"));
}

TEST(Unreachable, WhatMayNotBeRunIsNamedWithWhatToAllow) {
  const char* kAnswer = "NOPERM User alice has no permissions to run the 'info' command";
  EXPECT_THAT(WhyUnfit("INFO", kAnswer), HasSubstr("may not run INFO; allow it (ACL, +info)"));
  EXPECT_THAT(WhyUnfit("EVAL", "NOPERM no permissions to access one of the keys used"),
              HasSubstr("may not access the daemon's keys"));
}

TEST(Unreachable, AServerThatCannotBeAskedNowSaysWhy) {
  EXPECT_THAT(WhyUnfit("INFO", "LOADING Redis is loading the dataset in memory"),
              HasSubstr("loading"));
  EXPECT_THAT(WhyUnfit("a script", "READONLY You can't write against a read only replica."),
              HasSubstr("not a primary"));
  EXPECT_THAT(WhyUnfit("a script", "ERR Error running script: -READONLY You can't write"),
              HasSubstr("not a primary"));
  EXPECT_THAT(WhyNoLogin(Url(), "ERR max number of clients reached"), HasSubstr("maxclients"));
  EXPECT_THAT(WhyNoSentinelLogin(Url(), "NOAUTH Authentication required."),
              HasSubstr("sentinel_password"));
}

TEST(Unreachable, TheWayThereIsSaidByItsClassWithoutSecrets) {
  RedisUrl url = Url();
  EXPECT_THAT(WhyNoConnection(url, std::strerror(ECONNREFUSED), false),
              HasSubstr("connection refused"));
  EXPECT_THAT(WhyNoAddress(url, "unknown node"), HasSubstr("cannot resolve"));
  EXPECT_THAT(WhyTooSlow(url, "connecting", absl::Seconds(2)), HasSubstr("timed out"));
  url.transport = RedisUrl::Transport::kTls;
  EXPECT_THAT(WhyNoConnection(url, "SSL_connect failed", false), HasSubstr("TLS failed"));
  EXPECT_THAT(WhyNoConnection(url, "Server closed the connection", true), HasSubstr("broke"));
  for (const std::string& said :
       {WhyNoConnection(url, "closed", false), WhyTooSlow(url, "a reply", absl::Seconds(2))}) {
    EXPECT_THAT(said, Not(HasSubstr("s3cret")));
    EXPECT_THAT(said, Not(HasSubstr("private.pem")));
  }
}

TEST(Unreachable, AShardingProxyIsToldToUseAHashTag) {
  EXPECT_NE(WhyUnfit("EVAL", "CROSSSLOT Keys in request don't hash to the same slot")
                .find("--redis-prefix='{holdfast}:'"),
            std::string::npos);
}

}  // namespace
}  // namespace holdfast::redis
