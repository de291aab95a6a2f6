// SPDX-License-Identifier: Apache-2.0
//
// The format in which watch events ("news" in these names) are published on Redis channels.
// scripts/lib/events.lua writes the same format.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/key_news.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {

namespace news_kind {
inline constexpr absl::string_view kGranted = "G";
inline constexpr absl::string_view kReleased = "R";
inline constexpr absl::string_view kLost = "L";
inline constexpr absl::string_view kUndone = "U";
inline constexpr absl::string_view kWaiting = "W";
}  // namespace news_kind

// A watch event as it was received.
struct HeardNews {
  KeyNews news;
  bool key_was_free = false;  // kGranted: no earlier hold of the key remains
};

// Decodes one message. An element without a value is a gap: events may have been missed there.
std::vector<std::optional<HeardNews>> DecodeNews(absl::string_view message,
                                                 const KeyLayout& layout);

std::string EncodeNews(const KeyNews& news, const KeyLayout& layout);
// The message that reports a gap to all watchers.
std::string EncodeMissed();

}  // namespace holdfast::redis
