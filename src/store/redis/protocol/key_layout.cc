// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/key_layout.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace holdfast::redis {
namespace {

std::string EscapeGlob(absl::string_view text) {
  std::string out;
  for (char c : text) {
    if (c == '*' || c == '?' || c == '[' || c == ']' || c == '\\') out.push_back('\\');
    out.push_back(c);
  }
  return out;
}

}  // namespace

std::string ChannelMark(absl::string_view beside, int database, absl::string_view node) {
  if (!node.empty()) return absl::StrCat(beside, "@", node);
  return database == 0 ? std::string(beside) : absl::StrCat("#", database, beside);
}

KeyLayout::KeyLayout(std::string prefix, int database, std::string node)
    : prefix_(std::move(prefix)),
      state_key_(prefix_.empty() ? std::string(beside::kStateBare)
                                 : absl::StrCat(prefix_, beside::kState)),
      database_(database),
      node_(std::move(node)) {}

KeyLayout KeyLayout::OfSlot(int slot) const {
  KeyLayout layout = *this;
  layout.tag_ = redis::TagOf(slot);
  layout.state_key_ += layout.tag_;
  return layout;
}

KeyLayout KeyLayout::OfShard(int anchor) const {
  KeyLayout layout = OfSlot(anchor);
  layout.state_key_ =
      absl::StrCat(prefix_, prefix_.empty() ? beside::kShardBare : beside::kShard, layout.tag_);
  return layout;
}

int KeyLayout::SlotOf(const KeyName& name) const {
  return node_.empty() ? kNoSlot : redis::SlotOf(LockKey(name));
}

absl::string_view KeyLayout::TagOf(const KeyName& name) const {
  return node_.empty() ? absl::string_view() : redis::TagOf(SlotOf(name));
}

void KeyLayout::SortBySlot(std::vector<KeyName>& names) const {
  if (node_.empty()) return;
  std::vector<std::pair<int, KeyName>> placed;
  placed.reserve(names.size());
  for (KeyName& name : names) {
    const int slot = SlotOf(name);
    placed.emplace_back(slot, std::move(name));
  }
  std::sort(placed.begin(), placed.end());
  for (size_t i = 0; i < names.size(); ++i) names[i] = std::move(placed[i].second);
}

size_t KeyLayout::InOneSlot(absl::Span<const KeyName> names) const {
  if (node_.empty() || names.empty()) return names.size();
  const int slot = SlotOf(names[0]);
  size_t n = 1;
  while (n < names.size() && SlotOf(names[n]) == slot) ++n;
  return n;
}

std::string KeyLayout::Refusal(const KeyName& name) const {
  if (!prefix_.empty()) return "";
  if (name.ns != kDefaultNamespace) {
    return absl::StrCat("an empty key prefix supports only the namespace 'default', not '", name.ns,
                        "'");
  }
  return absl::StartsWith(name.key, "#") ? "with an empty key prefix a key may not begin with '#'"
                                         : "";
}

std::string KeyLayout::NamespacePrefix(absl::string_view ns) const {
  return prefix_.empty() ? "" : absl::StrCat(prefix_, ns, ":");
}

std::string KeyLayout::LockKey(const KeyName& name) const {
  return absl::StrCat(prefix_, prefix_.empty() ? "" : name.ns, prefix_.empty() ? "" : ":",
                      name.key);
}

std::string KeyLayout::Channel(const KeyName& name) const {
  return absl::StrCat(prefix_, ChannelMark(beside::kFree, database_), TagOf(name), name.ns, ":",
                      name.key);
}

std::string KeyLayout::ForcedChannel() const {
  return absl::StrCat(prefix_, ChannelMark(beside::kForced, database_, node_));
}

std::string KeyLayout::WatchChannel() const {
  return absl::StrCat(prefix_, ChannelMark(beside::kWatch, database_, node_));
}

std::optional<KeyName> KeyLayout::NameOf(absl::string_view lock_key) const {
  if (prefix_.empty()) return ParseLockKey(kDefaultNamespace, "", lock_key);
  if (!absl::ConsumePrefix(&lock_key, prefix_)) return std::nullopt;
  const size_t colon = lock_key.find(':');
  if (colon == absl::string_view::npos || colon + 1 == lock_key.size()) return std::nullopt;
  return KeyName{std::string(lock_key.substr(0, colon)), std::string(lock_key.substr(colon + 1))};
}

std::string KeyLayout::LineKey(const KeyName& name) const {
  return absl::StrCat(prefix_, beside::kQueue, TagOf(name), name.ns, ":", name.key);
}

std::string KeyLayout::AliveKey() const {
  return absl::StrCat(prefix_, prefix_.empty() ? beside::kAliveBare : beside::kAlive, tag_);
}

std::string KeyLayout::NodeKey() const {
  return absl::StrCat(prefix_, prefix_.empty() ? beside::kNodeBare : beside::kNode, tag_);
}

std::string KeyLayout::LayoutKey() const {
  return absl::StrCat(prefix_, prefix_.empty() ? beside::kLayoutBare : beside::kLayout, tag_);
}

std::string KeyLayout::DirectoryKey(absl::string_view table) const {
  return absl::StrCat(prefix_, prefix_.empty() ? beside::kDirectoryBare : beside::kDirectory, tag_,
                      ":", table);
}

std::string KeyLayout::DaemonsKey() const {
  return absl::StrCat(prefix_, prefix_.empty() ? beside::kDaemonsBare : beside::kDaemons, tag_);
}

std::string KeyLayout::ReplicasKey() const {
  return absl::StrCat(prefix_, prefix_.empty() ? beside::kReplicasBare : beside::kReplicas, tag_);
}

std::string KeyLayout::ScanPattern(absl::string_view ns, absl::string_view key_prefix) const {
  return absl::StrCat(EscapeGlob(NamespacePrefix(ns)), EscapeGlob(key_prefix), "*");
}

std::optional<KeyName> KeyLayout::ParseLockKey(absl::string_view ns, absl::string_view key_prefix,
                                               absl::string_view lock_key) const {
  if (!absl::ConsumePrefix(&lock_key, NamespacePrefix(ns)) || lock_key.empty() ||
      !absl::StartsWith(lock_key, key_prefix)) {
    return std::nullopt;
  }
  if (prefix_.empty() && absl::StartsWith(lock_key, "#")) return std::nullopt;
  return KeyName{std::string(ns), std::string(lock_key)};
}

}  // namespace holdfast::redis
