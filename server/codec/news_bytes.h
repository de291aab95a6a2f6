// SPDX-License-Identifier: Apache-2.0
//
// What is told to those who watch, as bytes: made once, however many hear it.
#pragma once

#include <grpcpp/support/slice.h>

#include <cstddef>
#include <deque>
#include <memory>
#include <mutex>

#include "absl/container/flat_hash_map.h"
#include "src/base/key_news.h"

namespace holdfast::server {

// Thread-safe.
class NewsBytes {
 public:
  // A WatchResponse with that one event; several of them behind one another are one with all. No
  // news: some may have been missed.
  grpc::Slice Of(const std::shared_ptr<const KeyNews>& news);

 private:
  // Of the newest: whoever reads reaches them while they are here, and each of the others makes its
  // own.
  static constexpr size_t kMaxBytes = size_t{4} << 20;

  struct Made {
    std::shared_ptr<const KeyNews> news;  // so that no other gets its address
    grpc::Slice bytes;
  };

  std::mutex mutex_;
  // Guarded by mutex_.
  absl::flat_hash_map<const KeyNews*, grpc::Slice> known_;
  std::deque<Made> oldest_;
  size_t bytes_ = 0;
};

}  // namespace holdfast::server
