// SPDX-License-Identifier: Apache-2.0
#include "tests/support/redis_cluster.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::testing {
namespace {

constexpr int kSlots = 16384;

bool IsOk(const std::string& answer) { return answer == "OK"; }

}  // namespace

std::unique_ptr<RedisCluster> RedisCluster::Start(size_t primaries) {
  auto cluster = std::make_unique<RedisCluster>();
  const bool up = cluster->Launch(primaries) && cluster->Join() &&
                  PollUntil([&] { return cluster->IsWhole(); });
  if (!up) return nullptr;
  // Nodes need a short timeout to meet quickly. From now on it could only start a false failover.
  const std::string timeout_ms = absl::StrCat(absl::ToInt64Milliseconds(kTestTimeout));
  for (const Node& node : cluster->nodes_) {
    node.server->Run({"CONFIG", "SET", "cluster-node-timeout", timeout_ms});
  }
  return cluster;
}

bool RedisCluster::Launch(size_t primaries) {
  for (size_t i = 0; i < 2 * primaries; ++i) {
    Node node;
    node.port = FreePort();
    node.server = RedisServer::Start(
        {"--port", absl::StrCat(node.port), "--bind", "127.0.0.1", "--cluster-enabled", "yes",
         "--cluster-port", absl::StrCat(FreePort()), "--cluster-node-timeout", "3000",
         "--repl-diskless-sync-delay", "0", "--cluster-config-file", "nodes.conf"});
    if (node.server == nullptr) return false;
    node.id = node.server->Get({"CLUSTER", "MYID"});
    nodes_.push_back(std::move(node));
  }
  return true;
}

bool RedisCluster::Join() {
  const auto share = [&](size_t i) {
    return kSlots * static_cast<int>(i) / static_cast<int>(primaries());
  };
  for (size_t i = 0; i < nodes_.size(); ++i) {
    RedisServer& server = *nodes_[i].server;
    if (!IsOk(server.Get({"CLUSTER", "SET-CONFIG-EPOCH", absl::StrCat(i + 1)}))) return false;
    if (i < primaries() && !IsOk(server.Get({"CLUSTER", "ADDSLOTSRANGE", absl::StrCat(share(i)),
                                             absl::StrCat(share(i + 1) - 1)}))) {
      return false;
    }
    const std::string bus = server.Run({"CONFIG", "GET", "cluster-port"}).back();
    if (i > 0 && !IsOk(nodes_[0].server->Get(
                     {"CLUSTER", "MEET", "127.0.0.1", absl::StrCat(nodes_[i].port), bus}))) {
      return false;
    }
  }
  for (size_t i = primaries(); i < nodes_.size(); ++i) {
    const std::string& primary = nodes_[i - primaries()].id;
    if (!PollUntil([&] {
          return IsOk(nodes_[i].server->Get({"CLUSTER", "REPLICATE", primary}));
        })) {
      return false;
    }
  }
  return true;
}

bool RedisCluster::IsWhole() {
  for (size_t i = 0; i < nodes_.size(); ++i) {
    RedisServer& server = *nodes_[i].server;
    const std::string info = server.Get({"CLUSTER", "INFO"});
    const std::string replication = server.Get({"INFO", "replication"});
    const absl::string_view attached =
        i < primaries() ? "connected_slaves:1" : "master_link_status:up";
    if (!absl::StrContains(info, "cluster_state:ok") || !absl::StrContains(replication, attached) ||
        !absl::StrContains(info, "cluster_slots_assigned:16384") ||
        !absl::StrContains(info, absl::StrCat("cluster_known_nodes:", nodes_.size()))) {
      return false;
    }
  }
  return true;
}

std::string RedisCluster::url() const {
  return absl::StrCat("redis+cluster://127.0.0.1:", nodes_[0].port, ",127.0.0.1:", nodes_[1].port,
                      "/");
}

RedisCluster::Mover::Mover(const RedisCluster& cluster) {
  for (const Node& node : cluster.nodes_) {
    ends_.push_back({std::make_unique<RawRedis>(node.server->socket_path()), node.id, node.port});
  }
}

int RedisCluster::Mover::AnySlot(size_t from) {
  int slot = -1;
  const std::string key = ends_[from].raw->Get({"RANDOMKEY"});
  if (key == "(nil)" ||
      !absl::SimpleAtoi(ends_[from].raw->Get({"CLUSTER", "KEYSLOT", key}), &slot)) {
    return -1;
  }
  return slot;
}

// Who has which slots, as each server says.
bool RedisCluster::Mover::AllAgree() {
  std::set<std::vector<std::string>> said;
  for (const End& end : ends_) {
    std::vector<std::string> owners;
    const std::string nodes = end.raw->Get({"CLUSTER", "NODES"});
    for (const absl::string_view line : absl::StrSplit(nodes, '\n', absl::SkipEmpty())) {
      const std::vector<std::string> words = absl::StrSplit(line, absl::MaxSplits(' ', 8));
      if (words.size() > 8) owners.push_back(absl::StrCat(words[0], " ", words[8]));
    }
    std::sort(owners.begin(), owners.end());
    said.insert(std::move(owners));
  }
  return said.size() == 1;
}

bool RedisCluster::Mover::Move(int slot, size_t from, size_t to) {
  const std::string number = absl::StrCat(slot);
  RawRedis& source = *ends_[from].raw;
  RawRedis& target = *ends_[to].raw;
  // In another direction, one that has not heard of the last moves would tell the others what is
  // over, and a slot might end up with nobody.
  const std::pair<size_t, size_t> way = {from, to};
  if (way != last_ && !PollUntil([&] { return AllAgree(); })) return false;
  last_ = way;
  if (!IsOk(target.Get({"CLUSTER", "SETSLOT", number, "IMPORTING", ends_[from].id}))) return false;
  if (!IsOk(source.Get({"CLUSTER", "SETSLOT", number, "MIGRATING", ends_[to].id}))) {
    target.Get({"CLUSTER", "SETSLOT", number, "STABLE"});
    return false;
  }
  for (;;) {
    const RawReply keys = source.Run({"CLUSTER", "GETKEYSINSLOT", number, "10"});
    if (keys.empty()) break;
    std::vector<std::string> move = {"MIGRATE", "127.0.0.1", absl::StrCat(ends_[to].port), "", "0",
                                     "5000",    "KEYS"};
    move.insert(move.end(), keys.begin(), keys.end());
    source.Run(move);
  }
  for (RawRedis* const end : {&target, &source}) {
    end->Get({"CLUSTER", "SETSLOT", number, "NODE", ends_[to].id});
  }
  return true;
}

}  // namespace holdfast::testing
