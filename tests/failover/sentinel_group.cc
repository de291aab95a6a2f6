// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/sentinel_group.h"

#include <algorithm>
#include <utility>

namespace holdfast::failover {
namespace {

template <typename... Parts>
Value Texts(const Parts&... parts) {
  return Array({Text(absl::StrCat(parts))...});
}

}  // namespace

SentinelGroup::SentinelGroup(World* world, std::vector<std::string> servers, Reaches reaches)
    : world_(*world), servers_(std::move(servers)), reaches_(std::move(reaches)) {
  sentinels_.fill({.primary = servers_[0]});
  Gossip();
}

void SentinelGroup::Gossip() {
  world_.After(absl::Seconds(2), [this] { Gossip(); });
  for (size_t to = 0; to < kHosts.size(); ++to) {
    std::erase_if(sentinels_[to].forgotten,
                  [&](const std::string& host) { return reaches_(kHosts[to], host); });
    for (size_t from = 0; from < kHosts.size(); ++from) {
      if (!reaches_(kHosts[from], kHosts[to])) continue;
      sentinels_[to].hellos[from] = world_.Now();
      Learn(to, sentinels_[from].primary, sentinels_[from].epoch);
    }
  }
}

void SentinelGroup::OnPromoted(const std::string& primary, int64_t epoch) {
  for (size_t i = 0; i < kHosts.size(); ++i) {
    if (!reaches_(kHosts[i], primary)) continue;
    world_.After(world_.Millis(0, 50), [=, this] { Learn(i, primary, epoch); });
  }
}

void SentinelGroup::ResetBeside(const std::string& host) {
  for (size_t i = 0; i < kHosts.size(); ++i) {
    if (!reaches_(kHosts[i], host)) continue;
    world_.Note("* ", kHosts[i], " is reset");
    sentinels_[i].forgotten.insert(kHosts.begin(), kHosts.end());
    sentinels_[i].forgotten.insert(servers_.begin(), servers_.end());
  }
}

void SentinelGroup::DeliverHeldHellos() {
  world_.Note("* old hellos arrive");
  for (Sentinel& sentinel : sentinels_) sentinel.hellos.fill(world_.Now());
}

void SentinelGroup::Learn(size_t index, const std::string& primary, int64_t epoch) {
  Sentinel& sentinel = sentinels_[index];
  if (epoch <= sentinel.epoch) return;
  const std::string event = absl::StrCat("locks ", sentinel.primary, " 6379 ", primary, " 6379");
  sentinel.primary = primary;
  sentinel.epoch = epoch;
  for (const Client& client : sentinel.clients) {
    if (client.subscribed && reaches_(client.name, kHosts[index])) {
      client.peer->Send(Wire(Texts("message", "+switch-master", event)));
    }
  }
}

void SentinelGroup::Accept(const std::string& from, const std::string& host,
                           const std::shared_ptr<Peer>& peer) {
  const auto index =
      static_cast<size_t>(std::find(kHosts.begin(), kHosts.end(), host) - kHosts.begin());
  if (index == kHosts.size()) return;
  std::vector<Client>& clients = sentinels_[index].clients;
  clients.push_back({from, peer});
  peer->on_commands = [this, index, &clients, at = clients.size() - 1](const auto& commands) {
    std::string wire;
    for (const Args& args : commands) AppendWire(Run(index, clients[at], args), &wire);
    clients[at].peer->Send(std::move(wire));
  };
}

Value SentinelGroup::Run(size_t index, Client& client, const Args& args) {
  const Sentinel& sentinel = sentinels_[index];
  if (args[0] == "PING" || args[0] == "INFO") return Status("PONG");
  if (args[0] == "SUBSCRIBE") {
    client.subscribed = true;
    return Array({Text("subscribe"), Text(args[1]), Integer(1)});
  }
  if (args[1] == "MYID") return Text(kHosts[index]);
  if (args[1] == "GET-MASTER-ADDR-BY-NAME") return Texts(sentinel.primary, 6379);
  std::vector<Value> replicas;
  for (const std::string& host : servers_) {
    if (host == sentinel.primary || sentinel.forgotten.contains(host)) continue;
    replicas.push_back(Texts("ip", host, "port", 6379));
  }
  std::vector<Value> peers;
  for (size_t i = 0; i < kHosts.size(); ++i) {
    if (i == index || sentinel.forgotten.contains(kHosts[i])) continue;
    peers.push_back(Texts("ip", kHosts[i], "port", 26379, "runid", kHosts[i], "last-hello-message",
                          absl::ToInt64Milliseconds(world_.Now() - sentinel.hellos[i])));
  }
  if (args[1] == "MASTER") {
    return Texts("config-epoch", sentinel.epoch, "num-slaves", replicas.size(),
                 "num-other-sentinels", peers.size());
  }
  return Array(std::move(args[1] == "REPLICAS" ? replicas : peers));
}

}  // namespace holdfast::failover
