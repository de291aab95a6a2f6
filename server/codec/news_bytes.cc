// SPDX-License-Identifier: Apache-2.0
#include "server/codec/news_bytes.h"

#include <utility>

#include "holdfast/v1/lock.pb.h"
#include "server/codec/convert.h"

namespace holdfast::server {
namespace {

grpc::Slice Make(const std::shared_ptr<const KeyNews>& news) {
  v1::WatchResponse message;
  ToMessage(engine::Watched{news}, *message.add_events());
  return grpc::Slice(message.SerializeAsString());
}

}  // namespace

grpc::Slice NewsBytes::Of(const std::shared_ptr<const KeyNews>& news) {
  if (news == nullptr) return Make(news);
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (const auto known = known_.find(news.get()); known != known_.end()) return known->second;
  }
  grpc::Slice bytes = Make(news);
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!known_.emplace(news.get(), bytes).second) return bytes;
  oldest_.push_back({news, bytes});
  bytes_ += sizeof(KeyNews) + 2 * bytes.size();
  while (bytes_ > kMaxBytes) {
    const Made gone = std::move(oldest_.front());
    oldest_.pop_front();
    known_.erase(gone.news.get());
    bytes_ -= sizeof(KeyNews) + 2 * gone.bytes.size();
  }
  return bytes;
}

}  // namespace holdfast::server
