// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/zookeeper_url.h"

#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/files/small_file.h"
#include "src/store/url.h"

namespace holdfast::zookeeper {
namespace {

constexpr absl::string_view kForm =
    "zookeeper://[user:password@]host[:port],host[:port],.../[path]";
constexpr size_t kMostServers = 64;
constexpr size_t kMostRootBytes = 512;
constexpr size_t kMostFileBytes = 4096;

// Turns "a/b" into "/a/b". ZooKeeper accepts no empty, "." or ".." part.
absl::Status ParseRoot(absl::string_view text, std::string* root) {
  std::string path;
  if (absl::Status status = PercentDecode("path", text, &path); !status.ok()) return status;
  absl::ConsumeSuffix(&text, "/");
  if (text.empty()) return absl::OkStatus();
  root->clear();
  for (absl::string_view part : absl::StrSplit(absl::StripSuffix(path, "/"), '/')) {
    if (part.empty() || part == "." || part == "..") {
      return UrlError("path", "has an empty part, or one that is . or ..");
    }
    for (const char c : part) {
      if (!absl::ascii_isprint(static_cast<unsigned char>(c))) {
        return UrlError("path", "may contain only printable ASCII characters");
      }
    }
    absl::StrAppend(root, "/", part);
  }
  if (root->size() > kMostRootBytes) return UrlError("path", "is too long");
  if (*root == "/zookeeper" || absl::StartsWith(*root, "/zookeeper/")) {
    return UrlError("path", "/zookeeper is reserved by ZooKeeper");
  }
  return absl::OkStatus();
}

absl::Status ParseQuery(const Url& parts, ZooKeeperUrl* url) {
  absl::Status status =
      parts.ReadOptions({{"user_file", &url->user_file}, {"password_file", &url->password_file}});
  if (!status.ok()) return status;
  if (!url->user_file.empty() && url->password_file.empty()) {
    return UrlError("option", "'user_file' needs a 'password_file'");
  }
  if (!url->password_file.empty() && !url->password.empty()) {
    return UrlError("password", "is given twice: before the @, and as 'password_file'");
  }
  return absl::OkStatus();
}

absl::Status CheckLogin(const ZooKeeperUrl& url, bool has_login) {
  const bool has_password = !url.password.empty() || !url.password_file.empty();
  if (has_login && !has_password) {
    return UrlError("password", "is missing before the @, and there is no 'password_file'");
  }
  if (has_password && url.user.empty() && url.user_file.empty()) {
    return UrlError("user", "is missing; a password requires a user");
  }
  if (absl::StrContains(url.user, ':')) return UrlError("user", "must not contain ':'");
  return absl::OkStatus();
}

absl::Status ReadFile(const std::string& path, std::string* to) {
  if (path.empty()) return absl::OkStatus();
  const absl::StatusOr<std::string> text = ReadSmallFile(path, kMostFileBytes);
  if (absl::IsOutOfRange(text.status())) {
    return absl::InvalidArgumentError(absl::StrCat(path, " is too long"));
  }
  if (!text.ok() || text->empty()) {
    return absl::NotFoundError(absl::StrCat("cannot read ", path, ", or it is empty"));
  }
  absl::string_view line = *text;
  absl::ConsumeSuffix(&line, "\n");
  absl::ConsumeSuffix(&line, "\r");
  *to = std::string(line);
  return absl::OkStatus();
}

}  // namespace

std::string ServerAddress::ToString() const {
  const bool v6 = absl::StrContains(host, ':');
  return absl::StrCat(v6 ? "[" : "", host, v6 ? "]" : "", ":", port);
}

absl::StatusOr<std::string> ZooKeeperUrl::Login() const {
  std::string name = user;
  std::string secret = password;
  absl::Status status = ReadFile(user_file, &name);
  if (status.ok()) status = ReadFile(password_file, &secret);
  if (!status.ok()) return status;
  return name.empty() ? "" : absl::StrCat(name, ":", secret);
}

std::string ZooKeeperUrl::Describe() const {
  const auto text = [](std::string* out, const ServerAddress& server) {
    out->append(server.ToString());
  };
  return absl::StrCat("zookeeper://", absl::StrJoin(servers, ",", text), root);
}

absl::StatusOr<ZooKeeperUrl> ParseZooKeeperUrl(absl::string_view text) {
  const absl::StatusOr<Url> parts = Url::Parse(text, kForm);
  if (!parts.ok()) return parts.status();
  if (parts->scheme != "zookeeper")
    return UrlError("scheme", absl::StrCat("does not match ", kForm));
  ZooKeeperUrl url;
  url.user = parts->user;
  url.password = parts->password;
  const auto hosts = parts->Hosts(ServerAddress().port);
  if (!hosts.ok()) return hosts.status();
  if (hosts->size() > kMostServers) return UrlError("host", "list is too long");
  for (const auto& [name, port] : *hosts) url.servers.push_back({name, port});
  absl::Status status = ParseRoot(parts->path, &url.root);
  status.Update(ParseQuery(*parts, &url));
  status.Update(CheckLogin(url, parts->has_login));
  if (!status.ok()) return status;
  return url;
}

}  // namespace holdfast::zookeeper
