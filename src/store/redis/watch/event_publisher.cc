// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/watch/event_publisher.h"

#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "src/store/redis/protocol/news_codec.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kUnwatchedFor = absl::Seconds(1);
constexpr size_t kMaxUnwatchedKeys = 4096;

}  // namespace

void EventPublisher::NoteAudience(bool watched) {
  if (std::exchange(audience_, watched) == watched) return;
  unwatched_until_.clear();
  StoreEvent event{StoreEvent::Kind::kAudience, {}, {}, ""};
  event.watched = watched;
  responder_.Emit(std::move(event));
}

void EventPublisher::NoteKey(const KeyName& name, bool maybe_watched) {
  if (maybe_watched) {
    unwatched_until_.erase(name);
    return;
  }
  if (unwatched_until_.size() >= kMaxUnwatchedKeys) unwatched_until_.clear();
  unwatched_until_[name] = clock_.Now() + kUnwatchedFor;
}

void EventPublisher::OnDisconnected() {
  audience_ = false;
  unwatched_until_.clear();
}

bool EventPublisher::IsUnwatched(const KeyName& name) const {
  const auto it = unwatched_until_.find(name);
  return !audience_ || (it != unwatched_until_.end() && clock_.Now() < it->second);
}

void EventPublisher::Publish(const KeyNews& news, bool watched_here) {
  const bool frequent =
      news.kind == KeyNews::Kind::kWaiting || news.kind == KeyNews::Kind::kGranted;
  if (frequent && !watched_here && IsUnwatched(news.name)) return;
  batcher_.SendBatch();
  Send(layout_.LockKey(news.name), EncodeNews(news, layout_), /*by_hash=*/true);
}

void EventPublisher::Send(const std::string& key, const std::string& message, bool by_hash) {
  std::vector<absl::string_view> call = {
      by_hash ? "EVALSHA" : "EVAL",
      by_hash ? scripts_.sha(Script::kPublish) : scripts_.text(Script::kPublish),
      layout_.in_cluster() ? "0" : "1"};
  if (!layout_.in_cluster()) call.emplace_back(layout_.state_key());
  call.insert(call.end(), {layout_.state_key(), key, message});
  const bool sent = connection_.Call(call, [this, key, message, by_hash](const redisReply* reply) {
    if (reply == nullptr) return NoteUnpublished();
    if (!IsError(reply)) return;
    if (by_hash && absl::StartsWith(TextOf(reply), "NOSCRIPT")) Send(key, message, false);
    // Even a repeated event leaves a gap, because later ones may have overtaken it.
    NoteUnpublished();
    ReportGaps();
    connection_.Flush();
  });
  if (!sent) NoteUnpublished();
}

void EventPublisher::ReportGaps() {
  if (!std::exchange(unpublished_, false)) return;
  const bool sent = connection_.Call({"PUBLISH", layout_.WatchChannel(), EncodeMissed()},
                                     [this](const redisReply* reply) {
                                       if (reply == nullptr || IsError(reply)) NoteUnpublished();
                                     });
  if (!sent) NoteUnpublished();
}

}  // namespace holdfast::redis
