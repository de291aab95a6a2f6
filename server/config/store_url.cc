// SPDX-License-Identifier: Apache-2.0
//
// What of a store's URL may be shown.
#include <algorithm>
#include <cstddef>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/config/store_factory.h"

namespace holdfast::server {
namespace {

std::string MaskQueryItem(absl::string_view item) {
  const size_t equals = item.find('=');
  if (equals == absl::string_view::npos) return std::string(item);
  const std::string name = absl::AsciiStrToLower(item.substr(0, equals));
  for (const absl::string_view secret : {"pass", "secret", "token", "auth"}) {
    if (absl::StrContains(name, secret)) return absl::StrCat(item.substr(0, equals), "=***");
  }
  return std::string(item);
}

// Whether another URL begins there. A comma alone may be part of a password.
bool BeginsWithScheme(absl::string_view text) {
  const size_t end = text.find("://");
  return end != absl::string_view::npos && end > 0 &&
         std::all_of(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(end),
                     [](char c) { return absl::ascii_isalpha(c) || c == '+'; });
}

constexpr absl::string_view kRedlock = "redlock:";

}  // namespace

std::vector<absl::string_view> ServersOfRedlock(absl::string_view url) {
  std::vector<absl::string_view> servers;
  absl::ConsumePrefix(&url, kRedlock);
  size_t begin = 0;
  for (size_t comma = url.find(','); comma != absl::string_view::npos;
       comma = url.find(',', comma + 1)) {
    if (!BeginsWithScheme(absl::StripLeadingAsciiWhitespace(url.substr(comma + 1)))) continue;
    servers.push_back(url.substr(begin, comma - begin));
    begin = comma + 1;
  }
  servers.push_back(url.substr(begin));
  return servers;
}

std::string MaskStoreUrl(absl::string_view url) {
  if (absl::StartsWith(url, kRedlock)) {
    std::vector<std::string> servers;
    for (const absl::string_view one : ServersOfRedlock(url)) servers.push_back(MaskStoreUrl(one));
    return absl::StrCat(kRedlock, absl::StrJoin(servers, ","));
  }
  const size_t query = url.find('?');
  std::string masked(url.substr(0, query));
  const size_t authority = masked.find("://");
  if (authority != std::string::npos) {
    const size_t begin = authority + 3;
    // A password may contain a slash that somebody forgot to escape: the last @ ends it.
    const size_t at = masked.rfind('@');
    if (at != std::string::npos && at >= begin) {
      const size_t colon = masked.find(':', begin);
      const bool named = colon != std::string::npos && colon < at;
      masked.replace(named ? colon + 1 : begin, at - (named ? colon + 1 : begin), "***");
    }
  }
  if (query == absl::string_view::npos) return masked;
  std::vector<std::string> items;
  for (const absl::string_view item : absl::StrSplit(url.substr(query + 1), '&')) {
    items.push_back(MaskQueryItem(item));
  }
  return absl::StrCat(masked, "?", absl::StrJoin(items, "&"));
}

}  // namespace holdfast::server
