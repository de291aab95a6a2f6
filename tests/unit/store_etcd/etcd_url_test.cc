// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/etcd_url.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace holdfast::etcd {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

std::string Refusal(const std::string& text) {
  const auto url = ParseEtcdUrl(text);
  EXPECT_FALSE(url.ok()) << text;
  return std::string(url.status().message());
}

TEST(EtcdUrl, NamesMembersAndPrefix) {
  const auto url = ParseEtcdUrl("etcd://a,b:1,[::1],[::2]:3/team/locks");
  ASSERT_TRUE(url.ok()) << url.status();
  EXPECT_THAT(url->servers, ElementsAre("a:2379", "b:1", "[::1]:2379", "[::2]:3"));
  EXPECT_EQ(url->prefix, "team/locks/");
  EXPECT_FALSE(url->tls);
  for (const char* text : {"etcd://a", "etcd://a/", "etcd://a/holdfast", "etcd://a/holdfast/"}) {
    EXPECT_EQ(ParseEtcdUrl(text)->prefix, "holdfast/") << text;
  }
}

TEST(EtcdUrl, HasALoginThatIsNeverShown) {
  const auto url = ParseEtcdUrl("etcds://me:s%40/c,ret@a/x?cacert=/ca%20file&cert=/c&key=/k");
  ASSERT_TRUE(url.ok()) << url.status();
  EXPECT_EQ(url->user, "me");
  EXPECT_EQ(url->password, "s@/c,ret");
  EXPECT_EQ(url->ca_file, "/ca file");
  EXPECT_EQ(url->Describe(), "etcds://a:2379/x/");
  EXPECT_TRUE(ParseEtcdUrl("etcd://me@a?password_file=/run/p").ok());
  EXPECT_TRUE(ParseEtcdUrl("etcd://a?user_file=/run/u&password_file=/run/p").ok());
}

TEST(EtcdUrl, SaysWhichPartIsWrong) {
  EXPECT_THAT(Refusal("etcd:a"), HasSubstr("etcd://"));
  EXPECT_THAT(Refusal("etcd://"), HasSubstr("host is missing"));
  EXPECT_THAT(Refusal("etcd://a,,b"), HasSubstr("host is missing"));
  EXPECT_THAT(Refusal("etcd://[::1"), HasSubstr("]"));
  for (const char* text : {"etcd://a:", "etcd://a:0", "etcd://a:65536", "etcd://a:b"}) {
    EXPECT_THAT(Refusal(text), HasSubstr("port must be")) << text;
  }
  EXPECT_THAT(Refusal("etcd://a/%zz"), HasSubstr("prefix"));
  EXPECT_THAT(Refusal("etcd://a?cacert=/x"), HasSubstr("'cacert' is not supported"));
  EXPECT_THAT(Refusal("etcds://a?cert=/x"), HasSubstr("must be set together"));
  EXPECT_THAT(Refusal("etcd://me@a"), HasSubstr("password is missing"));
  EXPECT_THAT(Refusal("etcd://:pw@a"), HasSubstr("user is missing"));
  EXPECT_THAT(Refusal("etcd://me:hunter2@a:x"), Not(HasSubstr("hunter2")));
  EXPECT_THAT(Refusal("etcd://me:hunter2@a?password_file=/x"), HasSubstr("twice"));
}

}  // namespace
}  // namespace holdfast::etcd
