// SPDX-License-Identifier: Apache-2.0
//
// Three simulated sentinels. Each has its own view, which it gets from those that it reaches.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/failover/process.h"

namespace holdfast::failover {

class SentinelGroup {
 public:
  static constexpr std::array<const char*, 3> kHosts = {"10.0.2.1", "10.0.2.2", "10.0.2.3"};
  using Reaches = std::function<bool(const std::string& from, const std::string& host)>;

  // The first of the `servers` is the primary.
  SentinelGroup(World* world, std::vector<std::string> servers, Reaches reaches);

  // Does nothing unless `host` is a sentinel's.
  void Accept(const std::string& from, const std::string& host, const std::shared_ptr<Peer>& peer);
  // Those that reach the new primary name it within a moment.
  void OnPromoted(const std::string& primary, int64_t epoch);
  // SENTINEL RESET on those that reach `host`. They find again what they reach.
  void ResetBeside(const std::string& host);
  // The hellos that were sent just after a cut began arrive now, with their old epoch.
  void DeliverHeldHellos();

 private:
  struct Client {
    std::string name;
    std::shared_ptr<Peer> peer;
    bool subscribed = false;
  };
  struct Sentinel {
    std::string primary;
    int64_t epoch = 1;
    std::array<BootTime, kHosts.size()> hellos = {};
    std::vector<Client> clients = {};
    std::set<std::string> forgotten = {};  // sentinels and servers
  };

  void Gossip();
  void Learn(size_t index, const std::string& primary, int64_t epoch);
  Value Run(size_t index, Client& client, const Args& args);

  World& world_;
  const std::vector<std::string> servers_;
  const Reaches reaches_;
  std::array<Sentinel, kHosts.size()> sentinels_;
};

}  // namespace holdfast::failover
