// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::server {

// A set of keys, given as prefixes. Each lookup is one binary search.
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
  // Sorted, and none begins with another. So only the last one not above a key can be its prefix.
  std::vector<std::string> prefixes_;
};

}  // namespace holdfast::server
