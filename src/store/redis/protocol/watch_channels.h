// SPDX-License-Identifier: Apache-2.0
//
// The channels by which a daemon registers its watches. scripts/lib/watchers.lua counts their
// subscribers. BASE is KeyLayout::WatchChannel(), and NS a namespace.
//   BASE             every watching daemon. It carries gaps, the events of daemons up to 0.2.0,
//                    and all events while it has more subscribers than the next channel
//   BASE+            the daemons that register their prefixes
//   BASE=NS:PREFIX   carries the events of the keys with this prefix
//   BASE^NS:B        a watched prefix begins with the byte B
//   BASE<NS:START    a watched prefix is START and fewer than kBlockBytes more bytes. The length
//                    of START is 1 plus a multiple of kBlockBytes
// The last two spare the scripts a lookup of each of a key's prefixes.
#pragma once

#include <string>
#include <vector>

#include "src/base/store_types.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {

namespace watch_channel {
inline constexpr absl::string_view kSelective = "+";
inline constexpr absl::string_view kPrefix = "=";
inline constexpr absl::string_view kInitial = "^";
inline constexpr absl::string_view kBlock = "<";
inline constexpr size_t kBlockBytes = 8;
}  // namespace watch_channel

std::string SelectiveChannel(const KeyLayout& layout);
// The channels that depend on the watch. The last one carries its events.
std::vector<std::string> ChannelsOf(const WatchOp& watch, const KeyLayout& layout);

}  // namespace holdfast::redis
