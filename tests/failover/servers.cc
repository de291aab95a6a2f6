// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/servers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "src/store/redis/protocol/hash_slot.h"
#include "tests/failover/scripts.h"

namespace holdfast::failover {
namespace {

constexpr char kMovingHost[] = "10.0.1.1";
constexpr size_t kClusterShards = 3;

}  // namespace

Servers::Servers(World* world, Topology topology, size_t replicas)
    : world_(*world), topology_(topology), owners_(redis::kHashSlots) {
  const size_t shards = topology == Topology::kCluster ? kClusterShards : 1;
  for (size_t slot = 0; slot < owners_.size(); ++slot)
    owners_[slot] = slot * shards / owners_.size();
  for (size_t i = 0; i < shards * (1 + replicas); ++i) {
    AddServer(i % shards).started_micros -= absl::ToInt64Microseconds(absl::Hours(1));
  }
  if (topology != Topology::kSentinel) return;
  std::vector<std::string> hosts;
  hosts.reserve(servers_.size());
  for (const Server& server : servers_) hosts.push_back(server.host);
  sentinels_.emplace(world, std::move(hosts), std::bind_front(&Servers::Reaches, this));
}

std::string Servers::NewId() { return absl::StrFormat("%016x", world_.Random()); }

std::string Servers::Url() const {
  if (topology_ == Topology::kAddress) return absl::StrCat("redis://", kMovingHost);
  if (topology_ == Topology::kCluster) return "redis+cluster://10.0.0.1,10.0.0.2,10.0.0.3";
  const auto& hosts = SentinelGroup::kHosts;
  return absl::StrCat(
      "redis+sentinel://",
      world_.Chance(30) && !lists_all_sentinels_ ? world_.Pick(hosts) : absl::StrJoin(hosts, ","),
      "/locks");
}

// ---- Processes and replication

Server& Servers::AddServer(size_t shard) {
  Server& server = servers_.emplace_back();
  server.host = absl::StrCat("10.0.0.", servers_.size());
  server.node_id = NewId();
  server.shard = shard;
  if (shard == primaries_.size()) primaries_.push_back(&server);
  Restart(server, {});
  return server;
}

size_t Servers::AddShard(size_t replicas) {
  const size_t shard = shards();
  for (size_t i = 0; i <= replicas; ++i) AddServer(shard);
  return shard;
}

std::vector<Server*> Servers::OthersOf(size_t shard) {
  std::vector<Server*> others;
  for (Server& server : servers_) {
    if (server.shard == shard && &server != primaries_[shard]) others.push_back(&server);
  }
  return others;
}

std::vector<Server*> Servers::ReplicasOf(const Server& primary) {
  std::vector<Server*> replicas;
  for (Server& server : servers_) {
    if (server.follows == &primary && server.linked) replicas.push_back(&server);
  }
  return replicas;
}

void Servers::CloseClients(Server& server) {
  for (const auto& [id, client] : std::exchange(server.clients, {})) client.peer->Close();
}

void Servers::Kill(Server& server) {
  world_.Note("* ", server.host, " dies");
  CloseClients(server);
  server.running = server.linked = false;
  for (Server* replica : ReplicasOf(server)) replica->linked = false;
}

void Servers::Restart(Server& server, Keyspace data) {
  world_.Note("* ", server.host, " starts");
  Server fresh;
  fresh.host = server.host;
  fresh.node_id = server.node_id;
  fresh.shard = server.shard;
  fresh.snapshot = server.snapshot;
  fresh.data = std::move(data);
  fresh.run_id = NewId();
  fresh.repl_id = NewId();
  fresh.started_micros = world_.UnixMicros();
  // A primary that rejoins first gives its peers time to say that it was replaced.
  const bool rejoins = !server.run_id.empty() && primaries_[server.shard] == &server;
  if (rejoins) fresh.down_until = world_.Now() + absl::Milliseconds(2100);
  server = std::move(fresh);
  Follow(server);
  for (Server& other : servers_) {
    if (other.follows == &server) world_.After(world_.Millis(1, 1000), [&] { Follow(other); });
  }
}

void Servers::Promote(Server& server) {
  Server& former = *std::exchange(primaries_[server.shard], &server);
  world_.Note("* ", server.host, " replaces ", former.host);
  if (zones_.empty()) CloseClients(former);
  ++epoch_;
  // A former primary that was never made a replica continues as it was.
  if (std::exchange(server.follows, nullptr) != nullptr) {
    server.linked = false;
    server.former_repl_id = std::exchange(server.repl_id, NewId());
    server.former_offset = server.offset + 1;
    if (topology_ != Topology::kCluster) ++server.calls["replicaof"];
  }
  for (Server* other : OthersOf(server.shard)) {
    world_.After(world_.Millis(1, other == &former ? 4000 : 1500), [=, this] { Follow(*other); });
  }
  if (sentinels_.has_value()) sentinels_->OnPromoted(server.host, epoch_);
}

void Servers::Cut(const Server& successor) {
  world_.Note("* ", PrimaryOf(0).host, " is cut off from ", successor.host);
  for (const Server& server : servers_) zones_[server.host] = world_.Chance(50) ? kOld : kNew;
  zones_[PrimaryOf(0).host] = kOld;
  zones_[successor.host] = kNew;
  // With the majority on the old side, only SENTINEL FAILOVER promotes.
  const bool forced = world_.Chance(20);
  for (const char* host : SentinelGroup::kHosts) zones_[host] = forced ? kOld : kNew;
  zones_[world_.Pick(SentinelGroup::kHosts)] = forced ? kNew : kOld;
}

void Servers::ResetSentinelsBeside(const Server& server) {
  lists_all_sentinels_ = true;
  if (sentinels_.has_value()) sentinels_->ResetBeside(server.host);
}

void Servers::DeliverHeldHellos() {
  if (sentinels_.has_value()) sentinels_->DeliverHeldHellos();
}

void Servers::Join() {
  world_.Note("* the cut heals");
  zones_.clear();
  for (const std::shared_ptr<Peer>& peer : std::exchange(cut_peers_, {})) peer->Close();
  for (Server* server : OthersOf(0)) {
    if (server->follows == nullptr) CloseClients(*server);
    Follow(*server);
    Copy(*server);
  }
}

bool Servers::Reaches(const std::string& from, const std::string& host) {
  if (zones_.empty()) return true;
  if (!zones_.contains(from)) {
    zones_[from] = world_.Chance(20) ? kOld | kNew : world_.Chance(50) ? kOld : kNew;
    world_.Note("* ", from, " is in zone ", zones_[from]);
  }
  return (zones_[from] & zones_.at(host)) != 0;
}

void Servers::Follow(Server& server) {
  Server* const primary = primaries_[server.shard];
  if (&server == primary || !server.running || (server.follows == primary && server.linked)) return;
  if (!Reaches(server.host, primary->host)) return;
  server.follows = primary;
  server.linked = false;
  server.migrating.clear();
  server.importing.clear();
  for (Server* replica : ReplicasOf(server)) replica->linked = false;
  Copy(server);
}

void Servers::Copy(Server& replica) {
  const Server* const primary = replica.follows;
  if (primary == nullptr || !primary->running || primary->follows != nullptr || !replica.running ||
      world_.Now() < replica.lags_until || !Reaches(replica.host, primary->host)) {
    return;
  }
  replica.linked = true;
  replica.copied_at = world_.Now();
  replica.data = primary->data;
  replica.offset = primary->offset;
  replica.repl_id = primary->repl_id;
}

void Servers::Lag(Server& replica, absl::Duration span) {
  world_.Note("* ", replica.host, " lags for ", absl::FormatDuration(span));
  replica.lags_until = std::max(replica.lags_until, world_.Now() + span);
  world_.At(replica.lags_until, [&] { Copy(replica); });
}

void Servers::Evict(size_t shard, const std::set<int>& spared) {
  Server& primary = PrimaryOf(shard);
  const bool any_key = topology_ != Topology::kCluster && world_.Chance(40);
  primary.data.RemoveIf([&](const std::string& key, bool expires) {
    const bool evicted =
        (expires || any_key) && !spared.contains(redis::SlotOf(key)) && world_.Chance(50);
    if (evicted) world_.Note("* ", primary.host, " evicts ", key);
    primary.evicted_keys += evicted ? 1 : 0;
    return evicted;
  });
  OnWrite(primary);
}

void Servers::OnWrite(Server& server) {
  ++server.offset;
  for (Server* replica : ReplicasOf(server)) {
    world_.After(world_.Millis(0, 2), [=, this] { Copy(*replica); });
  }
}

// ---- Commands

void Servers::Accept(const std::string& from, const std::string& host,
                     const std::shared_ptr<Peer>& peer) {
  if (!Reaches(from, host)) return;
  if (sentinels_.has_value()) sentinels_->Accept(from, host, peer);
  if (peer->on_commands == nullptr) AcceptAtServer(host, peer);
  if (peer->on_commands == nullptr) return;
  // A connection across the cut is silent, and breaks when the cut heals.
  peer->on_commands = [=, this, weak = std::weak_ptr(peer),
                       serve = peer->on_commands](std::vector<Args> commands) {
    Reaches(from, host) ? serve(std::move(commands)) : cut_peers_.push_back(weak.lock());
  };
}

void Servers::AcceptAtServer(const std::string& host, const std::shared_ptr<Peer>& peer) {
  Server& server =
      host == kMovingHost ? *primaries_[0] : *std::ranges::find(servers_, host, &Server::host);
  const bool replaced = server.follows == nullptr && &server != primaries_[server.shard];
  if (!server.running || (replaced && zones_.empty())) return;
  const int64_t id = ++server.last_client_id;
  server.clients[id] = {peer};
  peer->on_commands = [this, &server, id](std::vector<Args> commands) {
    world_.At(server.stalled_until,
              [=, this, &server, run_id = server.run_id, commands = std::move(commands)] {
                if (server.run_id == run_id) Serve(server, id, commands);
              });
  };
}

void Servers::Serve(Server& server, int64_t client_id, const std::vector<Args>& commands) {
  if (!server.clients.contains(client_id)) return;
  Server::Client& client = server.clients.at(client_id);
  const int64_t offset = server.offset;
  std::string wire;
  for (const Args& args : commands) {
    Value reply = Run(server, client_id, args);
    if (client.transaction.has_value() && args[0] != "MULTI") {
      client.transaction->push_back(std::exchange(reply, Status("QUEUED")));
    }
    AppendWire(reply, &wire);
  }
  client.peer->Send(std::move(wire));
  if (server.offset != offset) OnWrite(server);
}

Value Servers::Run(Server& server, int64_t client_id, const Args& args) {
  Server::Client& client = server.clients.at(client_id);
  const std::string& command = args[0];
  const bool asking = std::exchange(client.asking, command == "ASKING");
  if (command == "EVAL" || command == "EVALSHA") return Eval(server, asking, args);
  if (command == "SCRIPT") return Text(*server.scripts.insert(LoadScript(args[2])).first);
  if (command == "CLUSTER") return Cluster(server, args[1]);
  if (command == "PING")
    return !client.channels.empty() ? Array({Text("pong"), Text("")}) : Status("PONG");
  if (command.ends_with("SUBSCRIBE")) {
    client.channels.insert(args[1]);
    if (command.ends_with("UNSUBSCRIBE")) client.channels.erase(args[1]);
    return Array(
        {Text(absl::AsciiStrToLower(command)), Text(args[1]), Integer(client.channels.size())});
  }
  if (command == "WAIT") {  // as if the replicas that do not lag were instantaneous
    const std::vector<Server*> replicas = ReplicasOf(server);
    if (args[1] == "255") ++server.offset;  // the request for their offsets
    for (Server* replica : replicas) Copy(*replica);
    return Integer(std::ranges::count(replicas, server.offset, &Server::offset));
  }
  if (command == "CLIENT") {
    if (args[1] == "ID") return Integer(client_id);
    if (args[1] == "INFO") return Text(absl::StrCat("laddr=", server.host, ":6379 db=0"));
    if (args[1] != "KILL") return Status("OK");
    const auto killed = server.clients.extract(std::stoll(args[3]));
    if (!killed.empty()) killed.mapped().peer->Close();
    return Integer(killed.empty() ? 0 : 1);
  }
  if (command == "EXEC") return Array(*std::exchange(client.transaction, std::nullopt));
  if (command == "MULTI") client.transaction.emplace();
  if (command == "MULTI" || command == "SELECT" || command == "ASKING") return Status("OK");
  if (Keyspace::Knows(command)) {
    Value redirect = Redirect(server, asking, {args[1]});
    if (redirect.kind == Value::Kind::kError) return redirect;
  }
  return RunInScript(server, args);
}

Value Servers::Eval(Server& server, bool asking, const Args& args) {
  const Args keys(args.begin() + 3, args.begin() + 3 + std::stol(args[2]));
  Value redirect = Redirect(server, asking, keys);
  if (redirect.kind == Value::Kind::kError) return redirect;
  const std::string sha =
      args[0] == "EVAL" ? *server.scripts.insert(LoadScript(args[1])).first : args[1];
  if (!server.scripts.contains(sha)) return Error("NOSCRIPT No matching script.");
  Value reply = RunScript(sha, args, [&](const Args& inner) {
    const bool local = !Keyspace::Knows(inner[0]) ||
                       Redirect(server, asking, {inner[1]}).kind != Value::Kind::kError;
    return local ? RunInScript(server, inner)
                 : Error("ERR Script attempted to access a non local key in a cluster node");
  });
  if (reply.text.starts_with("ERR script:")) world_.Fail("a script fails: " + reply.text);
  return reply;
}

Value Servers::RunInScript(Server& server, const Args& args) {
  const std::string& command = args[0];
  if (Keyspace::Writes(command)) {
    if (server.follows != nullptr) return Error("READONLY You can't write against a replica.");
    ++server.offset;
  }
  if (Keyspace::Knows(command)) return server.data.Run(args, NowMs());
  if (command == "TIME") {
    const int64_t micros = world_.UnixMicros();
    return Array({Text(absl::StrCat(micros / 1'000'000)), Text(absl::StrCat(micros % 1'000'000))});
  }
  if (command == "INFO") return Text(Info(server, args[1]));
  if (command == "PUBLISH" || command == "SPUBLISH") {
    const Value kind = Text(command == "PUBLISH" ? "message" : "smessage");
    int receivers = 0;
    for (const auto& [id, client] : server.clients) {
      if (!client.channels.contains(args[1])) continue;
      client.peer->Send(Wire(Array({kind, Text(args[1]), Text(args[2])})));
      ++receivers;
    }
    return Integer(receivers);
  }
  // Nobody watches.
  if (command == "PUBSUB") return Array({Text(args[2]), Integer(0)});
  world_.Fail("the simulated server lacks the command " + command);
  return Error("ERR unknown command");
}

Value Servers::Redirect(Server& server, bool asking, const Args& keys) {
  if (topology_ != Topology::kCluster || keys.empty()) return {};
  const int slot = redis::SlotOf(keys[0]);
  if (OwnerOf(slot) == kNoShard) return Error("CLUSTERDOWN Hash slot not served");
  if (world_.Now() < server.down_until) return Error("CLUSTERDOWN The cluster is down");
  const Server* const owner = primaries_[OwnerOf(slot)];
  const auto present = static_cast<size_t>(
      std::ranges::count_if(keys, [&](const auto& key) { return server.data.Has(key, NowMs()); }));
  Value try_again = Error("TRYAGAIN Multiple keys request during rehashing of slot");
  if (owner != &server) {
    if (!asking || !server.importing.contains(slot)) {
      return Error(absl::StrCat("MOVED ", slot, " ", owner->host, ":6379"));
    }
    return keys.size() > 1 && present < keys.size() ? try_again : Value();
  }
  const auto target = server.migrating.find(slot);
  if (target == server.migrating.end() || present == keys.size()) return {};
  if (present > 0) return try_again;
  return Error(absl::StrCat("ASK ", slot, " ", target->second->host, ":6379"));
}

std::string Servers::Info(Server& server, const std::string& section) {
  ++server.calls["info"];
  if (section == "stats") return absl::StrCat("evicted_keys:", server.evicted_keys, "\r\n");
  if (section == "server") {
    return absl::StrCat("redis_version:7.0.15\r\nredis_mode:",
                        topology_ == Topology::kCluster ? "cluster" : "standalone",
                        "\r\nrun_id:", server.run_id, "\r\nuptime_in_seconds:",
                        (world_.UnixMicros() - server.started_micros) / 1'000'000, "\r\n");
  }
  std::string text;
  if (section == "commandstats") {
    if (topology_ == Topology::kCluster) server.calls["cluster|slots"] = 1;
    for (const auto& [command, calls] : server.calls) {
      absl::StrAppend(&text, "cmdstat_", command, ":calls=", calls, ",usec=1\r\n");
    }
    return text;
  }
  const std::vector<Server*> replicas = ReplicasOf(server);
  absl::StrAppend(&text, "role:", server.follows != nullptr ? "slave" : "master",
                  "\r\nconnected_slaves:", replicas.size(), "\r\n");
  for (size_t i = 0; const Server* replica : replicas) {
    const bool lags = world_.Now() < replica->lags_until;
    absl::StrAppend(&text, "slave", i++, ":ip=", replica->host,
                    ",port=6379,state=online,offset=", replica->offset,
                    ",lag=", lags ? absl::ToInt64Seconds(world_.Now() - replica->copied_at) : 0,
                    "\r\n");
  }
  return absl::StrCat(text, "master_replid:", server.repl_id, "\r\nmaster_replid2:",
                      server.former_repl_id.empty() ? "0" : server.former_repl_id,
                      "\r\nmaster_repl_offset:", server.offset,
                      "\r\nsecond_repl_offset:", server.former_offset, "\r\n");
}

Value Servers::Cluster(Server& server, const std::string& subcommand) {
  if (subcommand == "INFO") {
    return Text(absl::StrCat("cluster_state:ok\r\ncluster_current_epoch:", epoch_, "\r\n"));
  }
  if (subcommand == "NODES") {
    std::string text;
    for (const Server& node : servers_) {
      absl::StrAppend(&text, node.node_id, " ", node.host, ":6379@16379 - - 0 0 1 connected");
      if (&node == &server) {
        for (const auto& [slot, target] : server.migrating) {
          absl::StrAppend(&text, " [", slot, "->-", target->node_id, "]");
        }
        for (const auto& [slot, source] : server.importing) {
          absl::StrAppend(&text, " [", slot, "-<-", source->node_id, "]");
        }
      }
      text += "\n";
    }
    return Text(std::move(text));
  }
  const auto describe = [](const Server* node) {
    return Array({Text(node->host), Integer(6379), Text(node->node_id)});
  };
  std::vector<Value> ranges;
  for (size_t first = 0, end = 0; first < owners_.size(); first = end) {
    while (end < owners_.size() && owners_[end] == owners_[first]) ++end;
    if (owners_[first] == kNoShard) continue;
    const Server* const primary = primaries_[owners_[first]];
    Value& range =
        ranges.emplace_back(Array({Integer(first), Integer(end - 1), describe(primary)}));
    for (const Server* replica : ReplicasOf(*primary)) range.items.push_back(describe(replica));
  }
  return Array(std::move(ranges));
}

}  // namespace holdfast::failover
