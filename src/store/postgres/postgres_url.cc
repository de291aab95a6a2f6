// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/postgres_url.h"

#include <libpq-fe.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/store/url.h"

namespace holdfast::postgres {
namespace {

constexpr absl::string_view kUrlForms = "postgresql://user@host:port/database or postgres://...";
constexpr size_t kMaxSchemaBytes = 63;

// Unlike other stores' hosts, one may be empty or the folder of a Unix socket.
absl::Status ReadHosts(absl::string_view text, Parameters& parameters) {
  std::vector<std::string> hosts;
  std::vector<std::string> ports;
  for (const absl::string_view one : absl::StrSplit(text, ',')) {
    const size_t colon = one.find(':', absl::StartsWith(one, "[") ? one.find(']') : 0);
    const absl::string_view host =
        absl::StripSuffix(absl::StripPrefix(one.substr(0, colon), "["), "]");
    absl::Status status = PercentDecode("host", host, &hosts.emplace_back());
    if (!status.ok()) return status;
    ports.emplace_back(colon == absl::string_view::npos ? "" : one.substr(colon + 1));
  }
  const auto any = [](const std::vector<std::string>& list) {
    return std::ranges::any_of(list, [](const std::string& item) { return !item.empty(); });
  };
  if (any(hosts)) parameters["host"] = absl::StrJoin(hosts, ",");
  if (any(ports)) parameters["port"] = absl::StrJoin(ports, ",");
  return absl::OkStatus();
}

absl::Status ReadQuery(const Url& parts, PostgresUrl& url) {
  std::string ssl;
  std::vector<Url::Option> options = {{"schema", &url.schema},
                                      {"user_file", &url.user_file},
                                      {"password_file", &url.password_file},
                                      {"ssl", &ssl}};
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> known(
      PQconninfoParse("", nullptr), PQconninfoFree);
  for (const PQconninfoOption* one = known.get(); one != nullptr && one->keyword != nullptr;
       ++one) {
    options.emplace_back(one->keyword, &url.parameters[one->keyword]);
  }
  absl::Status status = parts.ReadOptions(options);
  if (!status.ok()) return status;
  if (!ssl.empty() && ssl != "true") return UrlError("option", "'ssl' must be true; use sslmode");
  if (!ssl.empty() && url.parameters["sslmode"].empty()) url.parameters["sslmode"] = "require";
  std::erase_if(url.parameters, [](const auto& parameter) { return parameter.second.empty(); });
  return absl::OkStatus();
}

absl::Status CheckValues(const PostgresUrl& url) {
  const bool plain_name = std::ranges::all_of(url.schema, [](char c) {
    return absl::ascii_islower(static_cast<unsigned char>(c)) ||
           absl::ascii_isdigit(static_cast<unsigned char>(c)) || c == '_';
  });
  if (!plain_name || url.schema.empty() || url.schema.size() > kMaxSchemaBytes) {
    return UrlError("option", "'schema' must be 1 to 63 lowercase letters, digits or underscores");
  }
  const std::string ports = url.Parameter("port");
  for (const absl::string_view text : absl::StrSplit(ports, ',', absl::SkipEmpty())) {
    int port = 0;
    if (!absl::SimpleAtoi(text, &port) || port < 1 || port > 65535) {
      return UrlError("port", "must be a number from 1 to 65535");
    }
  }
  const std::vector<std::string> modes = {"disable", "allow",     "prefer",
                                          "require", "verify-ca", "verify-full"};
  const std::string mode = url.Parameter("sslmode");
  if (!mode.empty() && std::ranges::find(modes, mode) == modes.end()) {
    return UrlError("option",
                    absl::StrCat("'sslmode' must be one of ", absl::StrJoin(modes, ", ")));
  }
  if (url.parameters.contains("password") && !url.password_file.empty()) {
    return UrlError("password", "is given twice: in the URL, and as 'password_file'");
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<PostgresUrl> ParsePostgresUrl(absl::string_view text) {
  const absl::StatusOr<Url> parts = Url::Parse(text, kUrlForms);
  if (!parts.ok()) return parts.status();
  if (parts->scheme != "postgresql" && parts->scheme != "postgres") {
    return UrlError("scheme", absl::StrCat("is not one of ", kUrlForms));
  }
  PostgresUrl url;
  url.parameters = {{"user", parts->user}, {"password", parts->password}};
  absl::Status status = ReadHosts(parts->hosts, url.parameters);
  status.Update(PercentDecode("database", parts->path, &url.parameters["dbname"]));
  if (status.ok()) status = ReadQuery(*parts, url);
  if (status.ok()) status = CheckValues(url);
  if (!status.ok()) return status;
  return url;
}

std::string PostgresUrl::Parameter(const std::string& keyword) const {
  const auto found = parameters.find(keyword);
  return found == parameters.end() ? "" : found->second;
}

std::string PostgresUrl::Describe() const {
  std::vector<std::string> servers = absl::StrSplit(Parameter("host"), ',');
  const std::vector<std::string> ports = absl::StrSplit(Parameter("port"), ',');
  for (size_t i = 0; i < servers.size(); ++i) {
    std::string& server = servers[i];
    server =
        absl::StrContains(server, ':') ? absl::StrCat("[", server, "]") : PercentEncode(server);
    const std::string& port = ports[std::min(i, ports.size() - 1)];
    if (!port.empty()) absl::StrAppend(&server, ":", port);
  }
  return absl::StrCat("postgresql://", absl::StrJoin(servers, ","), "/",
                      PercentEncode(Parameter("dbname")),
                      schema == kDefaultSchema ? "" : absl::StrCat("?schema=", schema));
}

}  // namespace holdfast::postgres
