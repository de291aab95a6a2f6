// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/paths.h"

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"

namespace holdfast::zookeeper {
namespace {

constexpr char kHex[] = "0123456789abcdef";

// FNV-1a: the same on every machine and in every version.
std::string ShardOf(absl::string_view key) {
  uint32_t hash = 2166136261U;
  for (const char c : key) hash = (hash ^ static_cast<unsigned char>(c)) * 16777619U;
  hash ^= hash >> 16;
  return {kHex[(hash >> 4) % 16], kHex[hash % 16]};
}

}  // namespace

std::string EncodeName(absl::string_view name) {
  std::string out;
  out.reserve(name.size());
  for (const char c : name) {
    const auto byte = static_cast<unsigned char>(c);
    const bool plain = absl::ascii_isgraph(byte) && c != '/' && c != '%';
    if (plain && !(c == '.' && out.empty())) {
      out.push_back(c);
    } else {
      out.append({'%', kHex[byte / 16], kHex[byte % 16]});
    }
  }
  return out;
}

std::optional<std::string> DecodeName(absl::string_view encoded) {
  std::string out;
  for (size_t i = 0; i < encoded.size(); ++i) {
    if (encoded[i] != '%') {
      out.push_back(encoded[i]);
      continue;
    }
    uint32_t byte = 0;
    if (i + 2 >= encoded.size() || !absl::SimpleHexAtoi(encoded.substr(i + 1, 2), &byte)) {
      return std::nullopt;
    }
    out.push_back(static_cast<char>(byte));
    i += 2;
  }
  return out;
}

std::vector<std::string> Paths::Folders() const {
  return {Fences(), EventFolder(), Listening(), Heartbeats(), Clock()};
}

std::vector<std::string> Paths::FoldersToMake() const {
  std::vector<std::string> folders;
  std::string path;
  for (absl::string_view part : absl::StrSplit(root_, '/', absl::SkipEmpty())) {
    absl::StrAppend(&path, "/", part);
    folders.push_back(path);
  }
  for (std::string& folder : Folders()) folders.push_back(std::move(folder));
  return folders;
}

std::string Paths::Record(const KeyName& name) const {
  return absl::StrCat(Namespace(name.ns), "/", ShardOf(name.key), "/", EncodeName(name.key));
}

std::vector<std::string> Paths::FoldersOf(const KeyName& name) const {
  const std::string ns = Namespace(name.ns);
  return {Records(), ns, absl::StrCat(ns, "/", ShardOf(name.key))};
}

std::string Paths::News(int32_t number) const {
  return absl::StrFormat("%s%010d", EventPrefix(), number);
}

std::optional<int32_t> Paths::NumberOfNews(absl::string_view path) {
  const size_t at = path.rfind("/n-");
  int32_t number = 0;
  if (at == absl::string_view::npos || !absl::SimpleAtoi(path.substr(at + 3), &number)) {
    return std::nullopt;
  }
  return number;
}

}  // namespace holdfast::zookeeper
