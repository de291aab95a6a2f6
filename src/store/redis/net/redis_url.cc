// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/redis_url.h"

#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/store/url.h"

namespace holdfast::redis {
namespace {

constexpr absl::string_view kForms =
    "redis://[user:password@]host[:port][/db], rediss://..., redis+unix:///path[?db=N], "
    "redis+sentinel://host[:port],host[:port],.../name[/db] or "
    "redis+cluster://host[:port],host[:port],.../, rediss+cluster://...";
constexpr int kSentinelPort = 26379;

absl::Status ParseDb(absl::string_view text, RedisUrl* url) {
  if (text.empty()) return absl::OkStatus();
  if (!absl::SimpleAtoi(text, &url->db) || url->db < 0) {
    return UrlError("database", "must be a non-negative number");
  }
  return absl::OkStatus();
}

absl::Status ParseHosts(const Url& parts, int default_port, std::vector<RedisAddress>* addresses) {
  const auto hosts = parts.Hosts(default_port);
  if (!hosts.ok()) return hosts.status();
  for (const auto& [name, port] : *hosts) addresses->push_back({name, port});
  return absl::OkStatus();
}

absl::Status ParseServer(const Url& parts, RedisUrl* url) {
  const auto hosts = parts.Hosts(url->port);
  if (!hosts.ok()) return hosts.status();
  if (hosts->size() > 1)
    return UrlError("host", "is a list, which needs redis+cluster:// or redis+sentinel://");
  url->host = hosts->front().name;
  url->port = hosts->front().port;
  return ParseDb(parts.path, url);
}

absl::Status ParseSocket(const Url& parts, RedisUrl* url) {
  url->transport = RedisUrl::Transport::kUnix;
  if (!parts.hosts.empty() || parts.path.empty()) return UrlError("path", "must begin with a /");
  return PercentDecode("path", "/" + parts.path, &url->path);
}

// h1:7000,h2:7000/
absl::Status ParseSeeds(const Url& parts, RedisUrl* url) {
  absl::Status status = ParseHosts(parts, url->port, &url->seeds);
  status.Update(ParseDb(parts.path, url));
  if (url->db != 0) status.Update(UrlError("database", "must be 0 in a cluster"));
  return status;
}

// h1:26379,h2:26379/mymaster/0
absl::Status ParseSentinels(const Url& parts, RedisUrl* url) {
  const std::pair<absl::string_view, absl::string_view> path =
      absl::StrSplit(parts.path, absl::MaxSplits('/', 1));
  absl::Status status = ParseHosts(parts, kSentinelPort, &url->sentinels);
  status.Update(PercentDecode("name", path.first, &url->primary_name));
  if (path.first.empty()) status.Update(UrlError("name", "of the primary is missing"));
  status.Update(ParseDb(path.second, url));
  return status;
}

absl::Status ParseLocation(const Url& parts, RedisUrl* url) {
  const std::string& scheme = parts.scheme;
  if (absl::StartsWith(scheme, "rediss")) url->transport = RedisUrl::Transport::kTls;
  if (scheme == "redis" || scheme == "rediss") return ParseServer(parts, url);
  if (scheme == "redis+cluster" || scheme == "rediss+cluster") return ParseSeeds(parts, url);
  if (scheme == "redis+sentinel" || scheme == "rediss+sentinel") return ParseSentinels(parts, url);
  if (scheme == "redis+unix") return ParseSocket(parts, url);
  return UrlError("scheme", absl::StrCat("is not one of ", kForms));
}

absl::Status ParseQuery(const Url& parts, RedisUrl* url) {
  const bool tls = url->transport == RedisUrl::Transport::kTls;
  const bool sentinel = !url->sentinels.empty();
  std::string db;
  std::string confirm_primary = "true";
  absl::Status status = parts.ReadOptions({
      {"db", url->transport == RedisUrl::Transport::kUnix ? &db : nullptr},
      {"cacert", tls ? &url->ca_file : nullptr},
      {"cert", tls ? &url->cert_file : nullptr},
      {"key", tls ? &url->key_file : nullptr},
      {"user_file", &url->user_file},
      {"password_file", &url->password_file},
      {"sentinel_user", sentinel ? &url->sentinel_user : nullptr},
      {"sentinel_password", sentinel ? &url->sentinel_password : nullptr},
      {"confirm_primary", sentinel ? &confirm_primary : nullptr},
  });
  status.Update(ParseDb(db, url));
  if (!status.ok()) return status;
  if (!absl::SimpleAtob(confirm_primary, &url->confirm_primary)) {
    return UrlError("option", "'confirm_primary' must be true or false");
  }
  if (url->cert_file.empty() != url->key_file.empty()) {
    return UrlError("option", "'cert' and 'key' must be set together");
  }
  if (!url->user_file.empty() && url->password_file.empty()) {
    return UrlError("option", "'user_file' needs a 'password_file'");
  }
  if (!url->password_file.empty() && !url->password.empty()) {
    return UrlError("password", "is given twice: before the @, and as 'password_file'");
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<RedisUrl> ParseRedisUrl(absl::string_view text) {
  const absl::StatusOr<Url> parts = Url::Parse(text, kForms);
  if (!parts.ok()) return parts.status();
  RedisUrl url;
  url.user = parts->user;
  url.password = parts->password;
  absl::Status status = ParseLocation(*parts, &url);
  status.Update(ParseQuery(*parts, &url));
  const bool has_password = !url.password.empty() || !url.password_file.empty();
  if (status.ok() && parts->has_login && !has_password) {
    status = UrlError("password", "is missing before the @, and there is no 'password_file'");
  }
  if (!status.ok()) return status;
  return url;
}

RedisUrl RedisUrl::At(const RedisAddress& address) const {
  RedisUrl url = *this;
  url.host = address.host;
  url.hostname = address.hostname;
  url.port = address.port;
  url.sentinels.clear();
  url.seeds.clear();
  return url;
}

RedisUrl RedisUrl::SentinelAt(const RedisAddress& address) const {
  RedisUrl url = At(address);
  url.user = sentinel_user;
  url.password = sentinel_password;
  url.user_file.clear();
  url.password_file.clear();
  url.db = 0;
  return url;
}

std::string RedisUrl::Describe() const {
  if (transport == Transport::kUnix) {
    return absl::StrCat("redis+unix://", path, db == 0 ? "" : absl::StrCat("?db=", db));
  }
  const auto text = [](const RedisAddress& at) {
    const bool v6 = absl::StrContains(at.host, ':');
    return absl::StrCat(v6 ? "[" : "", at.host, v6 ? "]" : "", ":", at.port);
  };
  const bool tls = transport == Transport::kTls;
  const std::string all =
      absl::StrJoin(seeds.empty() ? sentinels : seeds, ",",
                    [&](std::string* out, const RedisAddress& at) { out->append(text(at)); });
  if (!seeds.empty()) return absl::StrCat(tls ? "rediss" : "redis", "+cluster://", all, "/");
  if (sentinels.empty()) {
    return absl::StrCat(tls ? "rediss://" : "redis://", text({host, port}), "/", db);
  }
  return absl::StrCat(tls ? "rediss" : "redis", "+sentinel://", all, "/", primary_name, "/", db);
}

}  // namespace holdfast::redis
