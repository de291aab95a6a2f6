// SPDX-License-Identifier: Apache-2.0
#include "server/codec/news_bytes.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "holdfast/v1/lock.pb.h"

namespace holdfast::server {
namespace {

std::shared_ptr<const KeyNews> News(int number, size_t note_bytes = 0) {
  auto news = std::make_shared<KeyNews>();
  news->name = {"default", absl::StrCat("k", number)};
  news->note = std::string(note_bytes, 'n');
  return news;
}

std::string Text(const grpc::Slice& slice) { return {slice.begin(), slice.end()}; }

TEST(NewsBytesTest, AreMadeOnceForAllWhoHearThem) {
  NewsBytes bytes;
  const auto news = News(1, 1000);
  EXPECT_EQ(bytes.Of(news).begin(), bytes.Of(news).begin());
}

TEST(NewsBytesTest, OfSeveralAreOneMessage) {
  NewsBytes bytes;
  v1::WatchResponse message;
  ASSERT_TRUE(message.ParseFromString(
      absl::StrCat(Text(bytes.Of(News(1))), Text(bytes.Of(nullptr)), Text(bytes.Of(News(2))))));
  ASSERT_EQ(message.events_size(), 3);
  EXPECT_EQ(message.events(0).key(), "k1");
  EXPECT_EQ(message.events(1).kind(), v1::WATCH_EVENT_KIND_GAP);
  EXPECT_EQ(message.events(2).key(), "k2");
}

TEST(NewsBytesTest, OfTheNewestOnlyAreKept) {
  NewsBytes bytes;
  const auto oldest = News(0, 1000);
  const std::weak_ptr<const KeyNews> kept = oldest;
  bytes.Of(oldest);
  EXPECT_EQ(kept.use_count(), 2);
  for (int i = 1; i < 5000; ++i) bytes.Of(News(i, 1000));
  EXPECT_EQ(kept.use_count(), 1);
  EXPECT_FALSE(Text(bytes.Of(oldest)).empty());
}

}  // namespace
}  // namespace holdfast::server
