// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::server {

// A set of keys, given as prefixes. A lookup descends a PATRICIA trie to the only prefix that can
// match, and compares that one.
class PrefixSet {
 public:
  void Add(std::string prefix) { prefixes_.push_back(std::move(prefix)); }
  // After the last Add, before the first lookup.
  void Seal();

  bool Contains(absl::string_view key) const;
  // Whether it contains some key that begins with `prefix`.
  bool Overlaps(absl::string_view prefix) const;
  const std::vector<std::string>& prefixes() const { return prefixes_; }

 private:
  // Stands for prefixes_[begin, end). A leaf has one prefix, and no branches.
  struct Node {
    size_t begin = 0;
    size_t end = 0;
    size_t offset = 0;          // of the first byte in which its prefixes differ
    std::string branches = {};  // that byte, for each child
    size_t first_child = 0;     // the others follow it in nodes_
  };

  void Branch(size_t node);

  std::vector<std::string> prefixes_;  // sorted, and none begins with another
  std::vector<Node> nodes_;            // the root first
};

}  // namespace holdfast::server
