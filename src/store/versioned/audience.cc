// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/audience.h"

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace holdfast::versioned {
namespace {

constexpr size_t kMaxStoredWatchBytes = 128;

std::string StoredWatch(absl::string_view ns, absl::string_view prefix) {
  return absl::StrCat(ns, ":", prefix).substr(0, kMaxStoredWatchBytes);
}

}  // namespace

std::string EncodeWatches(const std::vector<WatchOp>& watches) {
  return absl::StrJoin(watches, "\n", [](std::string* out, const WatchOp& watch) {
    out->append(StoredWatch(watch.ns, watch.prefix));
  });
}

void Audience::Set(const std::string& listener, const std::string& watches) {
  Remove(listener);
  for (const absl::string_view prefix : absl::StrSplit(watches, '\n')) {
    ++prefixes_[listeners_[listener].emplace_back(prefix)];
  }
}

void Audience::Remove(const std::string& listener) {
  const auto removed = listeners_.extract(listener);
  if (removed.empty()) return;
  for (const std::string& prefix : removed.mapped()) {
    if (--prefixes_[prefix] == 0) prefixes_.erase(prefix);
  }
}

void Audience::Retain(const std::vector<std::string>& listeners) {
  const absl::flat_hash_set<absl::string_view> wanted(listeners.begin(), listeners.end());
  std::vector<std::string> others;
  for (const auto& [listener, prefixes] : listeners_) {
    if (!wanted.contains(listener)) others.push_back(listener);
  }
  for (const std::string& listener : others) Remove(listener);
}

bool Audience::Covers(const KeyName& name) const {
  const std::string longest = StoredWatch(name.ns, name.key);
  for (size_t size = 0; size <= longest.size(); ++size) {
    if (prefixes_.contains(absl::string_view(longest).substr(0, size))) return true;
  }
  return false;
}

}  // namespace holdfast::versioned
