// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/watch_channels.h"

#include "absl/strings/str_cat.h"

namespace holdfast::redis {

std::string SelectiveChannel(const KeyLayout& layout) {
  return absl::StrCat(layout.WatchChannel(), watch_channel::kSelective);
}

std::vector<std::string> ChannelsOf(const WatchOp& watch, const KeyLayout& layout) {
  const auto channel = [&](absl::string_view mark, size_t bytes) {
    return absl::StrCat(layout.WatchChannel(), mark, watch.ns, ":", watch.prefix.substr(0, bytes));
  };
  const size_t size = watch.prefix.size();
  if (size == 0) return {channel(watch_channel::kPrefix, 0)};
  return {channel(watch_channel::kInitial, 1),
          channel(watch_channel::kBlock, size - (size - 1) % watch_channel::kBlockBytes),
          channel(watch_channel::kPrefix, size)};
}

}  // namespace holdfast::redis
