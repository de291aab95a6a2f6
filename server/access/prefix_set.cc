// SPDX-License-Identifier: Apache-2.0
#include "server/access/prefix_set.h"

#include <algorithm>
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
  if (!prefixes_.empty()) nodes_.push_back({0, prefixes_.size()});
  for (size_t node = 0; node < nodes_.size(); ++node) Branch(node);
}

void PrefixSet::Branch(size_t node) {
  Node parent = nodes_[node];
  if (parent.end - parent.begin == 1) return;
  const std::string& first = prefixes_[parent.begin];
  const std::string& last = prefixes_[parent.end - 1];
  while (first[parent.offset] == last[parent.offset]) ++parent.offset;
  parent.first_child = nodes_.size();
  for (size_t i = parent.begin; i < parent.end; ++i) {
    const char byte = prefixes_[i][parent.offset];
    if (!parent.branches.ends_with(byte)) {
      parent.branches.push_back(byte);
      nodes_.push_back({i, i});
    }
    ++nodes_.back().end;
  }
  nodes_[node] = std::move(parent);
}

bool PrefixSet::Contains(absl::string_view key) const {
  if (nodes_.empty()) return false;
  const Node* node = nodes_.data();
  while (!node->branches.empty()) {
    if (node->offset >= key.size()) return false;
    const size_t child = std::string_view(node->branches).find(key[node->offset]);
    if (child == std::string_view::npos) return false;
    node = &nodes_[node->first_child + child];
  }
  return std::string_view(key.data(), key.size()).starts_with(prefixes_[node->begin]);
}

bool PrefixSet::Overlaps(absl::string_view prefix) const {
  const std::string_view wanted(prefix.data(), prefix.size());
  const auto next = std::lower_bound(prefixes_.begin(), prefixes_.end(), wanted);
  return (next != prefixes_.end() && next->starts_with(wanted)) || Contains(prefix);
}

}  // namespace holdfast::server
