// SPDX-License-Identifier: Apache-2.0
//
// The publish/subscribe channels for watch events. A daemon registers a watch of a key prefix by
// subscribing, so the registration ends with its connection. scripts/lib/watchers.lua counts the
// subscribers, so that a script publishes a key's events only if a daemon watches it.
//
// BASE is KeyLayout::WatchChannel(), and NS a namespace.
//   BASE             every watching daemon subscribes. It carries notices of missed events, and the
//                    events of daemons up to 0.2.0. It carries all events while it has more
//                    subscribers than BASE+, because some daemon's prefixes are then unknown
//   BASE+            the daemons that register their prefixes subscribe, to be counted
//   BASE=NS:PREFIX   carries the events of the keys with this prefix
//   BASE^NS:B        a watched prefix begins with the byte B
//   BASE<NS:START    a watched prefix is START and fewer than kBlockBytes more bytes. The length
//                    of START is 1 plus a multiple of kBlockBytes
// The last two are an index, which spares the scripts a lookup of each of a key's prefixes. For
// example, a watch of "orders:eu:1" in the namespace "n" subscribes to BASE^n:o, BASE<n:orders:eu
// and BASE=n:orders:eu:1.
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

// Returns BASE+.
std::string SelectiveChannel(const KeyLayout& layout);
// The channels that register this watch. The last one carries its events.
std::vector<std::string> ChannelsOf(const WatchOp& watch, const KeyLayout& layout);

}  // namespace holdfast::redis
