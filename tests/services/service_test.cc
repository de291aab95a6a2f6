// SPDX-License-Identifier: Apache-2.0
#include "tests/services/service_test.h"

#include <gmock/gmock.h>

#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"

namespace holdfast::testing {

using versioned::Reply;
using versioned::Version;
using Kind = versioned::Reply::Kind;
using ::testing::ElementsAre;
using ::testing::SizeIs;

ServiceClient::ServiceClient(TestLoop* loop, std::unique_ptr<versioned::RecordService> service)
    : loop_(loop), service_(std::move(service)) {
  turn_ = loop_->AddTurn([this] { service_->Flush(); });
}

ServiceClient::~ServiceClient() {
  loop_->RemoveTurn(turn_);
  service_->Stop();
}

bool ServiceClient::StartAndWait() {
  EXPECT_TRUE(service_->Start(this).ok());
  return loop_->RunUntil([&] { return up; });
}

Reply ServiceClient::Ask(const std::function<void(versioned::OnReply)>& ask) {
  const auto answer = std::make_shared<std::optional<Reply>>();
  ask([answer](Reply reply) {
    EXPECT_FALSE(answer->has_value()) << "a second answer";
    *answer = std::move(reply);
  });
  EXPECT_FALSE(answer->has_value()) << "answered from within the call";
  EXPECT_TRUE(loop_->RunUntil([&] { return answer->has_value(); }));
  return answer->value_or(Reply{.kind = Kind::kFailed, .failure = {.message = "no answer"}});
}

Reply ServiceClient::Commit(const std::string& key, const Version& expected,
                            const std::string& value, const std::string& news) {
  return Ask([&](versioned::OnReply on_reply) {
    service_->Commit({.name = {"default", key},
                      .expected = expected,
                      .value = value,
                      .keep = absl::Minutes(1),
                      .news = news},
                     std::move(on_reply));
  });
}

Reply ServiceClient::Read(const std::string& key) {
  return Ask([&](versioned::OnReply on_reply) {
    service_->Read({"default", key}, std::move(on_reply));
  });
}

Reply ServiceClient::Watch(const std::string& key) {
  return Ask([&](versioned::OnReply on_reply) {
    service_->Watch({"default", key}, std::move(on_reply));
  });
}

std::vector<std::string> ServiceClient::ListAll(const std::string& prefix) {
  std::vector<std::string> keys;
  std::string cursor;
  do {
    std::optional<versioned::Page> page;
    service_->List("default", prefix, cursor, [&](versioned::Page p) { page = std::move(p); });
    EXPECT_TRUE(loop_->RunUntil([&] { return page.has_value(); }));
    if (!page.has_value()) return keys;
    EXPECT_FALSE(page->failed) << page->failure.message;
    for (const auto& [name, snapshot] : page->records) {
      EXPECT_TRUE(snapshot.version.exists());
      EXPECT_EQ(snapshot.value, absl::StrCat("value of ", name.key));
      keys.push_back(name.key);
    }
    cursor = page->next_cursor;
  } while (!cursor.empty());
  std::sort(keys.begin(), keys.end());
  return keys;
}

std::vector<std::pair<std::string, int64_t>> ServiceClient::ReadBeats() {
  std::optional<std::vector<std::pair<std::string, int64_t>>> beats;
  service_->ReadBeats([&](auto all) { beats = std::move(all); });
  EXPECT_TRUE(loop_->RunUntil([&] { return beats.has_value(); }));
  return beats.value_or(std::vector<std::pair<std::string, int64_t>>());
}

void ServiceTest::SetUp() {
  environment_ = GetParam().make();
  ASSERT_NE(environment_, nullptr) << GetParam().name << " did not start";
  client_ = NewClient();
  other_ = NewClient();
}

void ServiceTest::TearDown() {
  client_.reset();
  other_.reset();
}

std::unique_ptr<ServiceClient> ServiceTest::NewClient() {
  auto client = std::make_unique<ServiceClient>(&loop_, environment_->MakeService(&loop_));
  EXPECT_TRUE(client->StartAndWait());
  return client;
}

namespace {

INSTANTIATE_TEST_SUITE_P(Services, ServiceTest, ::testing::ValuesIn(AllServiceKinds()),
                         [](const auto& info) { return info.param.name; });

TEST_P(ServiceTest, ARecordIsCreatedOnce) {
  const Reply created = client_->Commit("k", {}, "one");
  ASSERT_EQ(created.kind, Kind::kDone) << created.failure.message;
  EXPECT_TRUE(created.now.version.exists());
  const Reply late = other_->Commit("k", {}, "two");
  ASSERT_EQ(late.kind, Kind::kConflict);
  EXPECT_EQ(late.now.value, "one");
  EXPECT_EQ(late.now.version, created.now.version);
  EXPECT_EQ(other_->Read("k").now.version, created.now.version);
}

TEST_P(ServiceTest, OnlyWhoSawTheLastStateWrites) {
  const Version first = client_->Commit("k", {}, "one").now.version;
  const Version second = other_->Commit("k", first, "two").now.version;
  EXPECT_GT(second.revision, first.revision);
  for (const char* value : {"three", ""}) {
    const Reply stale = client_->Commit("k", first, value);
    ASSERT_EQ(stale.kind, Kind::kConflict);
    EXPECT_EQ(stale.now.value, "two");
  }
  EXPECT_EQ(client_->Commit("k", second, "three").kind, Kind::kDone);
}

TEST_P(ServiceTest, ARemovedRecordsVersionsNeverComeBack) {
  const Version first = client_->Commit("k", {}, "one").now.version;
  const Reply removed = client_->Commit("k", first, "");
  ASSERT_EQ(removed.kind, Kind::kDone);
  EXPECT_FALSE(removed.now.version.exists());
  EXPECT_FALSE(other_->Read("k").now.version.exists());
  EXPECT_EQ(client_->Commit("k", first, "again").kind, Kind::kConflict);
  const Version next = other_->Commit("k", {}, "one").now.version;
  EXPECT_GT(next.revision, first.revision);
  for (const char* value : {"over it", ""}) {
    EXPECT_EQ(client_->Commit("k", first, value).kind, Kind::kConflict) << value;
  }
  EXPECT_EQ(client_->Read("k").now.version, next);
}

TEST_P(ServiceTest, DaemonsThatWriteTheSameRecordsTogetherEachWinOrSeeAConflict) {
  constexpr int kKeys = 100;
  std::map<std::string, Version> versions;
  for (const char* value : {"created", "changed", ""}) {
    std::map<std::string, int> wins;
    int conflicts = 0;
    const auto expected = versions;
    for (int i = 0; i < 2 * kKeys; ++i) {
      // The two go through the keys in opposite directions.
      const std::string key = absl::StrCat("k", i % 2 == 0 ? i / 2 : kKeys - 1 - i / 2);
      (i % 2 == 0 ? client_ : other_)
          ->service()
          .Commit({.name = {"default", key},
                   .expected = expected.contains(key) ? expected.at(key) : Version(),
                   .value = value,
                   .keep = absl::Minutes(1)},
                  [&, key](const Reply& reply) {
                    EXPECT_NE(reply.kind, Kind::kFailed) << reply.failure.message;
                    if (reply.kind != Kind::kDone) return void(++conflicts);
                    ++wins[key];
                    versions[key] = reply.now.version;
                  });
    }
    ASSERT_TRUE(loop_.RunUntil([&] { return conflicts == kKeys && wins.size() == kKeys; }))
        << value;
  }
}

TEST_P(ServiceTest, RevisionsGrowOverAllRecords) {
  int64_t last = 0;
  for (int i = 0; i < 10; ++i) {
    ServiceClient& client = i % 2 == 0 ? *client_ : *other_;
    const Reply reply = client.Commit(absl::StrCat("k", i), {}, "x");
    EXPECT_GT(reply.now.version.revision, last);
    last = reply.now.version.revision;
  }
  EXPECT_LT(last, int64_t{1} << 49);
}

TEST_P(ServiceTest, AWatchTellsOfEachLaterStateUntilItEnds) {
  const Version first = client_->Commit("k", {}, "one").now.version;
  const Reply watched = other_->Watch("k");
  EXPECT_EQ(watched.now.version, first);
  EXPECT_EQ(watched.now.value, "one");
  const auto told = [&](const std::string& value) {
    return loop_.RunUntil(
        [&] { return !other_->changes.empty() && other_->changes.back().second.value == value; });
  };
  const Version second = client_->Commit("k", first, "two").now.version;
  ASSERT_TRUE(told("two"));
  EXPECT_EQ(other_->changes.back().second.version, second);
  client_->Commit("k", second, "");
  ASSERT_TRUE(told(""));
  EXPECT_FALSE(other_->changes.back().second.version.exists());
  const Version next = client_->Commit("k", {}, "three").now.version;
  ASSERT_TRUE(told("three"));
  other_->service().Unwatch({"default", "k"});
  other_->Read("k");
  other_->changes.clear();
  client_->Commit("k", next, "four");
  EXPECT_EQ(other_->Read("k").now.value, "four");
  EXPECT_THAT(other_->changes, SizeIs(0));
}

TEST_P(ServiceTest, ARecordThatIsNotThereCanBeWatched) {
  EXPECT_FALSE(other_->Watch("k").now.version.exists());
  client_->Commit("k", {}, "one");
  EXPECT_TRUE(loop_.RunUntil([&] { return !other_->changes.empty(); }));
}

TEST_P(ServiceTest, NamesAndValuesMayBeAnything) {
  const std::string all_bytes = [] {
    std::string text;
    for (int c = 0; c < 256; ++c) text.push_back(static_cast<char>(c));
    return text;
  }();
  const std::string keys[] = {"a/b", "a",        "a b", "..",    ".",
                              "%41", "\xc3\xa4", "/",   "a//b/", std::string(512, '/')};
  for (const std::string& key : keys) {
    ASSERT_EQ(client_->Commit(key, {}, key + all_bytes).kind, Kind::kDone) << key;
  }
  for (const std::string& key : keys) EXPECT_EQ(other_->Read(key).now.value, key + all_bytes);
}

TEST_P(ServiceTest, AListHasEachRecordOfItsPrefix) {
  std::vector<std::string> wanted;
  std::vector<Kind> results;
  for (int i = 0; i < 600; ++i) {
    const std::string key = absl::StrCat(i % 2 == 0 ? "job:" : "other:", i);
    if (i % 2 == 0) wanted.push_back(key);
    client_->service().Commit({.name = {"default", key},
                               .expected = {},
                               .value = absl::StrCat("value of ", key),
                               .keep = absl::Minutes(1)},
                              [&](const Reply& reply) { results.push_back(reply.kind); });
  }
  ASSERT_TRUE(loop_.RunUntil([&] { return results.size() == 600; }));
  ASSERT_EQ(std::ranges::count(results, Kind::kDone), 600) << client_->why_down;
  std::sort(wanted.begin(), wanted.end());
  EXPECT_EQ(other_->ListAll("job:"), wanted);
  EXPECT_THAT(other_->ListAll(""), SizeIs(600));
  EXPECT_THAT(other_->ListAll("nothing"), SizeIs(0));
}

TEST_P(ServiceTest, WhoListensHearsNewsInTheirOrder) {
  EXPECT_TRUE(loop_.RunUntil([&] { return client_->audience.has_value(); }));
  EXPECT_FALSE(*client_->audience);
  ASSERT_EQ(other_->Ask([&](auto on_reply) { other_->service().Listen(on_reply); }).kind,
            Kind::kDone);
  EXPECT_TRUE(loop_.RunUntil([&] { return *client_->audience && *other_->audience; }));
  const Version one = client_->Commit("k", {}, "1", "created").now.version;
  ASSERT_TRUE(loop_.RunUntil([&] { return !other_->news.empty(); }));
  EXPECT_EQ(other_->news_revision, one.revision);
  client_->Ask([&](auto on_reply) { client_->service().Publish("between", on_reply); });
  client_->Commit("k", one, "", "removed");
  other_->Ask([&](auto on_reply) { other_->service().Publish("own", on_reply); });
  ASSERT_TRUE(loop_.RunUntil([&] { return other_->news.size() >= 4; }));
  EXPECT_THAT(other_->news, ElementsAre("created", "between", "removed", "own"));
  EXPECT_EQ(other_->missed, 0);
  EXPECT_THAT(client_->news, SizeIs(0));
  other_->service().Unlisten();
  EXPECT_TRUE(loop_.RunUntil([&] { return !*client_->audience; }));
}

TEST_P(ServiceTest, ManyNewsComeInTheOrderOfTheirSteps) {
  constexpr size_t kChanges = 300;
  ASSERT_EQ(other_->Ask([&](auto on_reply) { other_->service().Listen(on_reply); }).kind,
            Kind::kDone);
  std::map<std::string, int64_t> revisions;
  for (size_t i = 0; i < kChanges; ++i) {
    const std::string key = absl::StrCat("k", i);
    (i % 2 == 0 ? client_ : other_)
        ->service()
        .Commit(
            {.name = {"default", key},
             .expected = {},
             .value = "x",
             .keep = absl::Minutes(1),
             .news = key},
            [&revisions, key](const Reply& reply) { revisions[key] = reply.now.version.revision; });
  }
  ASSERT_TRUE(loop_.RunUntil([&] {
    return revisions.size() == kChanges && (other_->news.size() == kChanges || other_->missed > 0);
  }));
  std::map<int, int64_t> last_by_writer;
  for (const std::string& key : other_->news) {
    int64_t& last = last_by_writer[environment_->commits_one_at_a_time() ? 0 : key.back() % 2];
    EXPECT_GT(revisions[key], last) << key;
    last = revisions[key];
  }
}

TEST_P(ServiceTest, SignsOfLifeChangeWithEachBeat) {
  client_->service().Beat("daemon-1");
  other_->service().Beat("daemon-2");
  std::vector<std::pair<std::string, int64_t>> before;
  ASSERT_TRUE(loop_.RunUntil([&] { return (before = other_->ReadBeats()).size() == 2; }));
  client_->service().Beat("daemon-1");
  ASSERT_TRUE(loop_.RunUntil([&] { return other_->ReadBeats() != before; }));
  const auto after = other_->ReadBeats();
  for (size_t i = 0; i < 2; ++i) {
    EXPECT_EQ(after[i].first, before[i].first);
    EXPECT_EQ(after[i].second != before[i].second, after[i].first == "daemon-1");
  }
}

}  // namespace
}  // namespace holdfast::testing
