// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/client_text.h"

#include <nlohmann/json.hpp>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/cli/common/quote.h"

namespace holdfast::cli {
namespace {

std::string KeyList(const google::protobuf::RepeatedPtrField<v1::SessionKey>& keys, int64_t total) {
  std::vector<std::string> names;
  for (const v1::SessionKey& key : keys) {
    const std::string& ns = key.namespace_();
    names.push_back(Plain(ns == "default" ? key.key() : absl::StrCat(ns, ":", key.key())));
  }
  const int64_t more = total - keys.size();
  return absl::StrCat(absl::StrJoin(names, ", "),
                      more > 0 ? absl::StrCat(" and ", more, " more") : "");
}

}  // namespace

std::string Describe(const v1::ClientInfo& client) {
  std::string daemon = absl::StrCat("daemon ", Plain(client.daemon_id()));
  if (!client.daemon_host().empty()) absl::StrAppend(&daemon, " on ", Plain(client.daemon_host()));
  if (client.daemon_gone()) absl::StrAppend(&daemon, ", which is gone");
  if (client.host().empty()) return daemon;
  std::vector<std::string> details;
  if (client.pid() != 0) details.push_back(absl::StrCat("pid ", client.pid()));
  if (client.principal() != "anonymous") details.push_back("identity " + Plain(client.principal()));
  return absl::StrCat(
      "client ", Plain(client.name()), client.name().empty() ? "on " : " on ", Plain(client.host()),
      details.empty() ? "" : absl::StrCat(" (", absl::StrJoin(details, ", "), ")"), ", ", daemon);
}

nlohmann::json ToJson(const v1::ClientInfo& client) {
  return {{"name", client.name()},
          {"host", client.host()},
          {"pid", client.pid()},
          {"principal", client.principal()},
          {"peer", client.peer()},
          {"daemon_id", client.daemon_id()},
          {"daemon_host", client.daemon_host()},
          {"daemon_gone", client.daemon_gone()}};
}

std::string DescribeProcess(const v1::SessionInfo& session) {
  const v1::ClientInfo& client = session.client();
  return absl::StrCat(Plain(session.client_name()),
                      client.host().empty() ? "" : absl::StrCat(" on ", Plain(client.host())),
                      client.pid() == 0 ? "" : absl::StrCat(" (pid ", client.pid(), ")"));
}

std::string DescribeKeys(const v1::SessionInfo& session) {
  std::vector<std::string> parts;
  if (!session.held_keys().empty()) {
    parts.push_back("holds " + KeyList(session.held_keys(), session.holds()));
  }
  if (!session.awaited_keys().empty()) {
    parts.push_back("waits for " + KeyList(session.awaited_keys(), session.waiting()));
  }
  return absl::StrJoin(parts, "; ");
}

}  // namespace holdfast::cli
