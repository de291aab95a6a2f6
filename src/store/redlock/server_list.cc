// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/server_list.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "src/store/redlock/votes.h"

namespace holdfast::redlock {
namespace {

bool IsSameServer(const ListedServer& a, const ListedServer& b) {
  if (a.ids.empty() || b.ids.empty()) return a.name == b.name;
  if (a.responds && b.responds) return a.ids.back() == b.ids.back();
  return a.name == b.name || std::ranges::find_first_of(a.ids, b.ids) != a.ids.end();
}

}  // namespace

std::string EncodeServerList(const ServerList& list) {
  std::string text = absl::StrCat(absl::ToInt64Milliseconds(list.keep));
  for (const ListedServer& server : list.servers) {
    absl::StrAppend(&text, "\n", absl::CEscape(server.name), "\t", absl::StrJoin(server.ids, ","),
                    "\t", server.responds ? "1" : "0");
  }
  return text;
}

std::optional<ServerList> DecodeServerList(absl::string_view text) {
  const std::vector<absl::string_view> lines = absl::StrSplit(text, '\n');
  uint64_t keep_ms = 0;
  if (lines.size() < 2 || !absl::SimpleAtoi(lines[0], &keep_ms)) return std::nullopt;
  ServerList list{absl::Milliseconds(keep_ms), {}};
  for (size_t i = 1; i < lines.size(); ++i) {
    const std::vector<absl::string_view> fields = absl::StrSplit(lines[i], '\t');
    ListedServer& server = list.servers.emplace_back();
    if (fields.size() < 3 || !absl::CUnescape(fields[0], &server.name)) return std::nullopt;
    server.ids = absl::StrSplit(fields[1], ',', absl::SkipEmpty());
    server.responds = fields[2] == "1";
  }
  return list;
}

size_t CountShared(const ServerList& ours, const ServerList& theirs) {
  std::vector<ListedServer> unmatched = theirs.servers;
  for (const ListedServer& server : ours.servers) {
    const auto same = std::ranges::find_if(
        unmatched, [&](const ListedServer& other) { return IsSameServer(server, other); });
    if (same != unmatched.end()) unmatched.erase(same);
  }
  return theirs.servers.size() - unmatched.size();
}

bool QuorumsCanBeDisjoint(size_t ours, size_t theirs, size_t shared) {
  const auto shared_votes_needed = [shared](size_t servers) {
    return QuorumOf(servers) - std::min(QuorumOf(servers), servers - shared);
  };
  return shared_votes_needed(ours) + shared_votes_needed(theirs) <= shared;
}

}  // namespace holdfast::redlock
