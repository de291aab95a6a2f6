// SPDX-License-Identifier: Apache-2.0
//
// Encodes watch events ("news"), which reach other daemons through etcd, ZooKeeper or PostgreSQL.
// state.proto has the format.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/key_news.h"

namespace holdfast::versioned {

std::string EncodeNews(const std::vector<KeyNews>& news);
// Skips events that this release does not understand. `revision` is that of their write.
std::vector<KeyNews> DecodeNews(absl::string_view bytes, int64_t revision);

}  // namespace holdfast::versioned
