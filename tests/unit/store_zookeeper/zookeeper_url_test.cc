// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/zookeeper_url.h"

#include <gmock/gmock.h>

#include <fstream>

#include "absl/strings/str_cat.h"

namespace holdfast::zookeeper {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

std::string Why(absl::string_view url) {
  return std::string(ParseZooKeeperUrl(url).status().message());
}

TEST(ZooKeeperUrl, NamesServersPathAndLogin) {
  const auto url = ParseZooKeeperUrl("zookeeper://us%40er:p%2Fw@a,b:2182,[::1]:2183/x/y/");
  ASSERT_TRUE(url.ok()) << url.status();
  EXPECT_THAT(url->servers, ElementsAre(ServerAddress{"a", 2181}, ServerAddress{"b", 2182},
                                        ServerAddress{"::1", 2183}));
  EXPECT_EQ(url->root, "/x/y");
  EXPECT_EQ(*url->Login(), "us@er:p/w");
  EXPECT_EQ(url->Describe(), "zookeeper://a:2181,b:2182,[::1]:2183/x/y");
}

TEST(ZooKeeperUrl, HasAPathOfItsOwnWhereNoneIsSaid) {
  for (const char* text : {"zookeeper://h", "zookeeper://h/"}) {
    EXPECT_EQ(ParseZooKeeperUrl(text)->root, "/holdfast") << text;
    EXPECT_EQ(*ParseZooKeeperUrl(text)->Login(), "");
  }
}

TEST(ZooKeeperUrl, ReadsALoginFromFilesEachTime) {
  const std::string path = ::testing::TempDir() + "/zookeeper-password";
  std::ofstream(path) << "first\n";
  const auto url = ParseZooKeeperUrl(absl::StrCat("zookeeper://me@h/?password_file=", path));
  ASSERT_TRUE(url.ok()) << url.status();
  EXPECT_EQ(*url->Login(), "me:first");
  std::ofstream(path) << "second";
  EXPECT_EQ(*url->Login(), "me:second");
  std::remove(path.c_str());
  EXPECT_THAT(std::string(url->Login().status().message()), HasSubstr(path));
}

TEST(ZooKeeperUrl, SaysWhatIsWrongAndNoPassword) {
  EXPECT_THAT(Why("zookeeper:/h"), HasSubstr("zookeeper://[user:password@]host"));
  EXPECT_THAT(Why("zookeeper://"), HasSubstr("host is missing"));
  EXPECT_THAT(Why("zookeeper://a,,b"), HasSubstr("host is missing"));
  EXPECT_THAT(Why("zookeeper://a:0"), HasSubstr("port must be a number"));
  EXPECT_THAT(Why("zookeeper://::1"), HasSubstr("without []"));
  EXPECT_THAT(Why("zookeeper://a/x//y"), HasSubstr("path has an empty part"));
  EXPECT_THAT(Why("zookeeper://a/../x"), HasSubstr("path has an empty part"));
  EXPECT_THAT(Why("zookeeper://a/zookeeper"), HasSubstr("reserved by ZooKeeper"));
  EXPECT_THAT(Why("zookeeper://a/x?db=1"), HasSubstr("'db' is not supported"));
  EXPECT_THAT(Why("zookeeper://me@a"), HasSubstr("password is missing"));
  EXPECT_THAT(Why("zookeeper://:hunter2@a"), HasSubstr("user is missing"));
  EXPECT_THAT(Why("zookeeper://me:hunter2@a:no"), Not(HasSubstr("hunter2")));
}

}  // namespace
}  // namespace holdfast::zookeeper
