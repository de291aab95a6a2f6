// SPDX-License-Identifier: Apache-2.0
#include "tests/support/redis_sentinels.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace holdfast::testing {
namespace {

constexpr size_t kReplicas = 2;
constexpr size_t kSentinels = 3;

}  // namespace

std::unique_ptr<RedisSentinels> RedisSentinels::Start() {
  auto group = std::make_unique<RedisSentinels>();
  if (!group->Launch(&group->servers_, {}, "")) return nullptr;
  const std::string primary = absl::StrCat("127.0.0.1 ", group->servers_[0].port);
  for (size_t i = 0; i < kReplicas; ++i) {
    if (!group->Launch(&group->servers_, {"--replicaof", primary}, "")) return nullptr;
  }
  const std::string watches =
      absl::StrCat("sentinel monitor main ", primary, " 2\nsentinel down-after-milliseconds main ",
                   absl::ToInt64Milliseconds(kTestTimeout), "\n");
  for (size_t i = 0; i < kSentinels; ++i) {
    if (!group->Launch(&group->sentinels_, {"--sentinel"}, watches)) return nullptr;
  }
  return PollUntil([&] { return group->IsWhole(); }) ? std::move(group) : nullptr;
}

bool RedisSentinels::Launch(std::vector<Member>* to, std::vector<std::string> options,
                            const std::string& config) {
  Member member;
  member.port = FreePort();
  for (const std::string& option :
       {std::string("--port"), absl::StrCat(member.port), std::string("--bind"),
        std::string("127.0.0.1"), std::string("--repl-diskless-sync-delay"), std::string("0")}) {
    options.push_back(option);
  }
  member.server = RedisServer::Start(std::move(options), config);
  to->push_back(std::move(member));
  return to->back().server != nullptr;
}

bool RedisSentinels::IsWhole() {
  const std::string replication = servers_[0].server->Get({"INFO", "replication"});
  if (!absl::StrContains(replication, absl::StrCat("connected_slaves:", kReplicas))) return false;
  for (const Member& sentinel : sentinels_) {
    const std::string known = sentinel.server->Get({"INFO", "sentinel"});
    if (!absl::StrContains(known, absl::StrCat("status=ok,address=127.0.0.1:", servers_[0].port,
                                               ",slaves=", kReplicas, ",sentinels=", kSentinels))) {
      return false;
    }
  }
  return true;
}

std::string RedisSentinels::url() const {
  const auto place = [](std::string* out, const Member& member) {
    absl::StrAppend(out, "127.0.0.1:", member.port);
  };
  return absl::StrCat("redis+sentinel://", absl::StrJoin(sentinels_, ",", place), "/main");
}

}  // namespace holdfast::testing
