// SPDX-License-Identifier: Apache-2.0
//
// A lock table behind a network, which loses data as a Redis primary does. After a restart the
// grace period lasts the longest lease. After a promotion it ends once each daemon has reported its
// reclaims, or all that was granted to it has expired.
//
// Before it reports, a Redis store repeats its recent releases. Here only undos are repeated, so
// the engines still meet released holds that a promotion has brought back.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <vector>
#include "src/store/redis/failover/recent_changes.h"
#include "src/store/table/lock_table.h"
#include "tests/sim/fleet/backend.h"
#include "tests/sim/store_link.h"

namespace holdfast::sim::fleet {

class TableConnection;

class TableServer {
 public:
  TableServer(World* world, absl::Duration max_lease);

  std::unique_ptr<Store> Connect(Process* process);
  void DisturbNetwork();
  void Restart();
  // Promotes a replica that lacks the writes since the last call of Replicate().
  void Promote();
  void Replicate();

 private:
  friend class TableConnection;

  StoreReply Apply(const StoreRequest& request, bool followed);
  void Reopen();
  void UpdateGrace();
  void Broadcast(const StoreEvent& event);

  World* const world_;
  const DriftingClock clock_;
  const absl::Duration max_lease_;
  ServerTokens tokens_;
  std::unique_ptr<table::LockTable> table_;
  std::vector<std::optional<table::KeyRecord>> replica_;
  std::vector<TableConnection*> connections_;
  uint64_t incarnation_ = 1;
  BootTime grace_until_;
  BootTime grace_at_least_;
};

class TableConnection final : public Store {
 public:
  TableConnection(TableServer* server, Process* process)
      : server_(*server),
        process_(*process),
        requests_(server->world_),
        responses_(server->world_) {}

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override;
  std::string Describe() const override { return "simulated"; }
  void Stop() override {}

 private:
  friend class TableServer;

  void Open();
  void Break();
  void Serve(const std::vector<StoreRequest>& batch);
  void NoteRelease(const StoreRequest& request, const StoreReply& reply);
  void RepeatReleases();
  void NotePromise(const StoreRequest& request, const StoreReply& reply);
  void Respond(World::Action action);

  TableServer& server_;
  Process& process_;
  Pipe requests_;
  Pipe responses_;

  // The daemon's side.
  StoreListener* listener_ = nullptr;
  uint64_t used_socket_ = 0;  // 0: down
  uint64_t incarnation_ = 0;
  uint64_t forgets_ = 0;
  std::vector<StoreRequest> queue_;
  std::deque<uint64_t> in_flight_;

  // The server's side.
  uint64_t socket_ = 0;  // 0: closed
  uint64_t sockets_ = 0;
  std::set<KeyName> subscribed_;
  redis::RecentChanges releases_;
  BootTime granted_until_;
  BootTime sessionless_until_;
  BootTime blocks_grace_until_;
};

}  // namespace holdfast::sim::fleet
