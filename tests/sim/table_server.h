// SPDX-License-Identifier: Apache-2.0
//
// A lock table behind a network. It loses data, refuses requests, repeats responses and loses
// notifications. After a restart its grace period lasts the longest lease. After a promotion it
// ends once each daemon has reported its reclaims, or all that was granted to it has expired.
//
// Before it reports, a Redis store repeats its recent releases. Here only undos are repeated, so
// the engines still meet released holds that a promotion has brought back.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/table/lock_table.h"
#include "tests/sim/backend.h"

namespace holdfast::sim {

// Probabilities.
struct StoreFaults {
  double break_connection = 0;   // for each batch of requests
  double repeat_response = 0;    // for each response
  double lose_notification = 0;  // for each notification and daemon
  double refuse = 0;             // for each request that writes
};

// Sees each request before and after it is carried out.
class StoreWatcher {
 public:
  virtual ~StoreWatcher() = default;
  virtual void BeforeRequest(const StoreRequest& request) = 0;
  virtual void AfterRequest(const StoreRequest& request, const StoreReply& reply) = 0;
};

class TableServer final : public Backend, private table::TokenSource {
 public:
  enum class Kind {
    kPlain,       // the table's own rules; it restarts empty or is flushed
    kRedis,       // the grace period of Redis; it restarts empty
    kReplicated,  // the same behind Sentinel, which also promotes a replica that is behind
  };

  TableServer(World* world, Kind kind, absl::Duration max_lease, double drift = kUsualDrift);

  std::unique_ptr<Store> Connect(const std::string& daemon, Process* process, Link* link) override;
  void LoseData() override;
  void RefuseFor(Nanos time) { refuses_until_ = world_.now() + time; }
  // Tokens follow the wall clock.
  void JumpWallClock(Nanos ahead) { wall_clock_ahead_ += ahead; }
  void set_faults(const StoreFaults& faults) { faults_ = faults; }
  void set_watcher(StoreWatcher* watcher) { watcher_ = watcher; }

  table::LockTable& table() { return *table_; }
  BootTime Now() const { return clock_.Now(); }
  // Null: it is not there, or has expired.
  const table::HoldRecord* FindHold(const KeyName& name, absl::string_view hold_id) const;
  // Drops what has expired, and returns the number of keys and live subscriptions that remain.
  size_t CountLeftovers();
  Nanos lost_data_at() const { return lost_data_at_; }  // -1: never
  bool in_grace() const { return Now() < grace_until_; }
  int64_t refusals() const { return refusals_; }

 private:
  class Client;

  std::optional<int64_t> Next() override;
  void NoteUsed(int64_t token) override { last_token_ = std::max(last_token_, token); }

  // `followed`: the next request belongs to the same step.
  StoreReply Apply(const StoreRequest& request, bool followed);
  std::optional<StoreFailure> Refusal(const StoreRequest& request);
  void Replicate();
  void UpdateGrace();
  void Broadcast(const StoreEvent& event);
  void WakeSubscribers();
  bool Happens(double probability) { return probability > 0 && world_.Chance(probability); }

  World& world_;
  const Kind kind_;
  const DriftingClock clock_;
  const absl::Duration max_lease_;
  StoreFaults faults_;
  StoreWatcher* watcher_ = nullptr;
  std::unique_ptr<table::LockTable> table_;
  std::vector<std::optional<table::KeyRecord>> replica_;
  std::vector<Client*> clients_;
  uint64_t incarnation_ = 1;
  int64_t last_token_ = 0;
  Nanos wall_clock_ahead_ = 0;
  Nanos lost_data_at_ = -1;
  Nanos refuses_until_ = 0;
  int64_t refusals_ = 0;
  BootTime grace_until_;
  BootTime grace_at_least_;
};

}  // namespace holdfast::sim
