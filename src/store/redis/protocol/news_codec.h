// SPDX-License-Identifier: Apache-2.0
//
// What is published to those who watch, as scripts/lib/events.lua writes it.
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

struct HeardNews {
  KeyNews news;
  bool key_was_free = false;  // kGranted: whoever had the key before has nothing left of it
};

// One message. An element without a value: some news may have been missed there.
std::vector<std::optional<HeardNews>> DecodeNews(absl::string_view message,
                                                 const KeyLayout& layout);

std::string EncodeNews(const KeyNews& news, const KeyLayout& layout);
// Tells everybody that something may have been missed.
std::string EncodeMissed();

}  // namespace holdfast::redis
