// SPDX-License-Identifier: Apache-2.0
#include "server/access/prefix_set.h"

#include <algorithm>
#include <iterator>
#include <string_view>
#include <utility>

namespace holdfast::server {

void PrefixSet::Seal() {
  std::sort(prefixes_.begin(), prefixes_.end());
  std::vector<std::string> shortest;
  for (std::string& prefix : prefixes_) {
    if (shortest.empty() || !prefix.starts_with(shortest.back()))
      shortest.push_back(std::move(prefix));
  }
  prefixes_ = std::move(shortest);
}

bool PrefixSet::Contains(absl::string_view key) const {
  const std::string_view wanted(key.data(), key.size());
  const auto above = std::upper_bound(prefixes_.begin(), prefixes_.end(), wanted);
  return above != prefixes_.begin() && wanted.starts_with(*std::prev(above));
}

bool PrefixSet::Overlaps(absl::string_view prefix) const {
  const std::string_view wanted(prefix.data(), prefix.size());
  const auto next = std::lower_bound(prefixes_.begin(), prefixes_.end(), wanted);
  return (next != prefixes_.end() && next->starts_with(wanted)) || Contains(prefix);
}

}  // namespace holdfast::server
