// SPDX-License-Identifier: Apache-2.0
#include "server/config/store_spelling.h"

#include <map>
#include <set>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/config/store_factory.h"
#include "src/store/url.h"

namespace holdfast::server {
namespace {

std::string WithCanonicalScheme(absl::string_view url) {
  url = absl::StripAsciiWhitespace(url);
  const std::string scheme = absl::AsciiStrToLower(url.substr(0, url.find(':')));
  return absl::StrCat(absl::StrReplaceAll(scheme, {{"valkey", "redis"}}),
                      url.substr(scheme.size()));
}

// Whether earlier releases took the trailing `space` as part of the folder, prefix or root node.
bool WasPartOfPath(absl::string_view url, absl::string_view space) {
  if (space.empty()) return false;
  if (absl::StartsWith(url, "memory:/")) return true;
  const absl::StatusOr<Url> parts = Url::Parse(url, "");
  if (!parts.ok() || !absl::EndsWith(parts->path, space) || !parts->query.empty()) return false;
  if (parts->scheme == "zookeeper") return space.find_first_not_of(' ') == absl::string_view::npos;
  return parts->scheme == "etcd" || parts->scheme == "etcds";
}

// "host:6380,password=...,ssl=True"
absl::StatusOr<std::string> FromConnectionString(absl::string_view text) {
  // These tune the .NET client and have no bearing on where the locks are.
  const std::set<std::string> ignored = {
      "abortconnect", "allowadmin", "asynctimeout", "connectretry", "connecttimeout",
      "keepalive",    "name",       "resolvedns",   "sslprotocols", "synctimeout"};
  std::map<std::string, std::string> values = {
      {"user", ""}, {"password", ""}, {"ssl", "false"}, {"defaultdatabase", "0"}};
  std::vector<std::string> hosts;
  for (const absl::string_view item : absl::StrSplit(text, ',', absl::SkipWhitespace())) {
    const size_t equals = item.find('=');
    const std::string name =
        absl::AsciiStrToLower(absl::StripAsciiWhitespace(item.substr(0, equals)));
    if (equals == absl::string_view::npos) {
      hosts.push_back(name);
    } else if (values.contains(name)) {
      values[name] = std::string(absl::StripAsciiWhitespace(item.substr(equals + 1)));
    } else if (!ignored.contains(name)) {
      return UrlError("connection string",
                      "has an unsupported option; supported: user, password, ssl, defaultDatabase");
    }
  }
  if (hosts.size() != 1 || absl::StrContains(hosts[0], '@')) {
    return UrlError("connection string",
                    "must name one host; for several use redis+cluster:// or redis+sentinel://");
  }
  bool tls = false;
  if (!absl::SimpleAtob(values["ssl"], &tls)) return UrlError("ssl", "must be True or False");
  const bool has_port = absl::StrContains(hosts[0], ':') && !absl::EndsWith(hosts[0], "]");
  const std::string login =
      absl::StrCat(PercentEncode(values["user"]), ":", PercentEncode(values["password"]), "@");
  return absl::StrCat(tls ? "rediss://" : "redis://", login == ":@" ? "" : login, hosts[0],
                      tls && !has_port ? ":6380" : "", "/",
                      PercentEncode(values["defaultdatabase"]));
}

}  // namespace

absl::StatusOr<std::string> CanonicalStoreUrl(absl::string_view text) {
  if (WasPartOfPath(text, text.substr(absl::StripTrailingAsciiWhitespace(text).size()))) {
    return UrlError("path",
                    "ends in white space, which names a separate set of locks. Remove it; or, if "
                    "running daemons use this path, keep it by adding a / after the white space");
  }
  const size_t comma = text.find(',');
  if (comma != absl::string_view::npos && absl::StrContains(text, '=') &&
      !absl::StrContains(text.substr(0, comma), '/')) {
    return FromConnectionString(text);
  }
  std::string url = WithCanonicalScheme(text);
  if (url == "memory") return "memory:";
  if (!absl::StartsWith(url, "redlock:")) return url;
  return "redlock:" +
         absl::StrJoin(ServersOfRedlock(url), ",", [](std::string* out, absl::string_view server) {
           out->append(WithCanonicalScheme(server));
         });
}

}  // namespace holdfast::server
