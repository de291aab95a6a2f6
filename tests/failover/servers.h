// SPDX-License-Identifier: Apache-2.0
//
// Simulated Redis 7 servers: shards of a primary and its replicas, behind a moving address,
// sentinels, or the slot map of a cluster.
//
// Replication is asynchronous and keeps the order of writes: a replica copies its primary's
// keyspace a moment after each write, unless it lags. A replaced primary accepts no connection
// until it is a replica or the primary again, except during a Cut().
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/failover/keyspace.h"
#include "tests/failover/process.h"
#include "tests/failover/sentinel_group.h"

namespace holdfast::failover {

enum class Topology { kAddress, kSentinel, kCluster };

struct Server {
  struct Client {
    std::shared_ptr<Peer> peer;
    bool asking = false;
    std::set<std::string> channels = {};
    std::optional<std::vector<Value>> transaction = std::nullopt;
  };

  std::string host;
  std::string node_id;
  size_t shard = 0;
  Keyspace data;
  Keyspace snapshot;  // on disk

  // The process.
  bool running = true;
  std::string run_id;
  int64_t started_micros = 0;  // by the wall clock, so a step changes the uptime
  BootTime stalled_until;
  BootTime down_until;                // in a cluster, it refuses every key until then
  std::map<int64_t, Client> clients;  // by id
  int64_t last_client_id = 0;
  std::set<std::string> scripts;
  int evicted_keys = 0;
  std::map<std::string, int> calls;  // INFO commandstats
  std::map<int, Server*> migrating;  // by slot: the target
  std::map<int, Server*> importing;  // by slot: the source

  // Replication.
  Server* follows = nullptr;  // null: its role is primary
  bool linked = false;        // its primary lists it
  BootTime lags_until;
  BootTime copied_at;
  std::string repl_id;
  std::string former_repl_id;
  int64_t offset = 1;
  int64_t former_offset = -1;
};

class Servers {
 public:
  static constexpr size_t kNoShard = SIZE_MAX;

  Servers(World* world, Topology topology, size_t replicas);

  std::string Url() const;
  void Accept(const std::string& from, const std::string& host, const std::shared_ptr<Peer>& peer);

  size_t shards() const { return primaries_.size(); }
  Server& PrimaryOf(size_t shard) { return *primaries_[shard]; }
  // Also those that are down.
  std::vector<Server*> OthersOf(size_t shard);
  size_t& OwnerOf(int slot) { return owners_[static_cast<size_t>(slot)]; }

  // ---- What faults are made of
  // Returns a new shard without slots.
  size_t AddShard(size_t replicas);
  void Kill(Server& server);
  // It comes back with `data`, as a replica unless it is still its shard's primary.
  void Restart(Server& server, Keyspace data);
  // The others of its shard follow it after a while.
  void Promote(Server& server);
  // With Sentinel: puts the primary and this replica in two zones, until Join(). Every other
  // server, sentinel and daemon is in either, and some daemons reach both.
  void Cut(const Server& successor);
  // Resets the sentinels in this server's zone. From then on, Url() lists all sentinels, which a
  // new daemon needs in order to be safe.
  void ResetSentinelsBeside(const Server& server);
  void DeliverHeldHellos();
  void PutInZone(const std::string& daemon, bool of_successor) {
    zones_[daemon] = of_successor ? kNew : kOld;
  }
  void Join();
  void Lag(Server& replica, absl::Duration span);
  // The primary loses about half of the keys that have an expiry, except in the `spared` slots.
  // Outside a cluster it may lose any key, as with an allkeys policy.
  void Evict(size_t shard, const std::set<int>& spared);
  void OnWrite(Server& server);

 private:
  static constexpr unsigned kOld = 1;
  static constexpr unsigned kNew = 2;

  std::string NewId();
  // The first one of a shard is its primary.
  Server& AddServer(size_t shard);
  bool Reaches(const std::string& from, const std::string& host);
  void AcceptAtServer(const std::string& host, const std::shared_ptr<Peer>& peer);
  void Follow(Server& server);
  void Copy(Server& replica);
  void CloseClients(Server& server);
  std::vector<Server*> ReplicasOf(const Server& primary);

  void Serve(Server& server, int64_t client_id, const std::vector<Args>& commands);
  Value Run(Server& server, int64_t client_id, const Args& args);
  Value Eval(Server& server, bool asking, const Args& args);
  Value RunInScript(Server& server, const Args& args);
  // The error of a cluster's node that cannot serve these keys, or nil.
  Value Redirect(Server& server, bool asking, const Args& keys);
  std::string Info(Server& server, const std::string& section);
  Value Cluster(Server& server, const std::string& subcommand);
  int64_t NowMs() const { return world_.UnixMicros() / 1000; }

  World& world_;
  const Topology topology_;
  std::deque<Server> servers_;
  std::vector<Server*> primaries_;         // by shard
  std::vector<size_t> owners_;             // by slot: the shard
  std::map<std::string, unsigned> zones_;  // by host or daemon; empty: there is no cut
  std::vector<std::shared_ptr<Peer>> cut_peers_;
  std::optional<SentinelGroup> sentinels_;
  bool lists_all_sentinels_ = false;
  int64_t epoch_ = 1;
};

}  // namespace holdfast::failover
