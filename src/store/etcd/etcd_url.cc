// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/etcd_url.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/store/url.h"

namespace holdfast::etcd {
namespace {

constexpr absl::string_view kForms =
    "etcd://[user:password@]host[:port],host[:port],.../[prefix] or etcds://...";
constexpr int kPort = 2379;

absl::Status CheckLogin(const EtcdUrl& url) {
  if (url.cert_file.empty() != url.key_file.empty()) {
    return UrlError("option", "'cert' and 'key' must be set together");
  }
  const bool has_user = !url.user.empty() || !url.user_file.empty();
  const bool has_password = !url.password.empty() || !url.password_file.empty();
  if (has_user && !has_password) {
    return UrlError("password", "is missing before the @, and there is no 'password_file'");
  }
  if (has_password && !has_user) return UrlError("user", "is missing; a password requires a user");
  if (!url.password.empty() && !url.password_file.empty()) {
    return UrlError("password", "is given twice: before the @, and as 'password_file'");
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<EtcdUrl> ParseEtcdUrl(absl::string_view text) {
  const absl::StatusOr<Url> parts = Url::Parse(text, kForms);
  if (!parts.ok()) return parts.status();
  EtcdUrl url;
  url.tls = parts->scheme == "etcds";
  if (!url.tls && parts->scheme != "etcd")
    return UrlError("scheme", absl::StrCat("is not one of ", kForms));
  url.user = parts->user;
  url.password = parts->password;
  const auto hosts = parts->Hosts(kPort);
  if (!hosts.ok()) return hosts.status();
  for (const auto& [name, port] : *hosts) {
    url.servers.push_back(
        absl::StrCat(absl::StrContains(name, ':') ? "[" + name + "]" : name, ":", port));
  }
  absl::Status status = parts->ReadOptions({{"user_file", &url.user_file},
                                            {"password_file", &url.password_file},
                                            {"cacert", url.tls ? &url.ca_file : nullptr},
                                            {"cert", url.tls ? &url.cert_file : nullptr},
                                            {"key", url.tls ? &url.key_file : nullptr}});
  if (!parts->path.empty()) {
    status.Update(PercentDecode("prefix", parts->path, &url.prefix));
    if (!absl::EndsWith(url.prefix, "/")) url.prefix.push_back('/');
  }
  status.Update(CheckLogin(url));
  if (!status.ok()) return status;
  return url;
}

std::string EtcdUrl::Describe() const {
  return absl::StrCat(tls ? "etcds://" : "etcd://", absl::StrJoin(servers, ","), "/", prefix);
}

}  // namespace holdfast::etcd
