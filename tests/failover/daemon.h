// SPDX-License-Identifier: Apache-2.0
//
// A simulated daemon: the real Redis store, and in place of the engine a client that does what
// store.h asks of one. It acquires, renews and releases locks, and reclaims them after kForgot.
//
// A holder relies on its lock until it releases it or the lease ends, even if its daemon is gone or
// the store reports the lock as lost. That is the worst case that the protocol has to cover.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "src/store/store.h"
#include "tests/failover/servers.h"

namespace holdfast::failover {

struct Lock {
  AcquireOp acquire;
  int64_t token = 0;
  BootTime asked_at;
  BootTime granted_at;
  BootTime valid_until;  // by its holder's clock; lowered at its release
  BootTime stored_at;    // when its grant or its last reclaim was requested
};

// Checks each grant against the locks that are in use.
class Checker {
 public:
  explicit Checker(World* world) : world_(*world) {}

  void OnGranted(const std::shared_ptr<Lock>& lock, BootTime sent);
  const std::vector<std::shared_ptr<Lock>>& InUse();
  BootTime last_grant() const { return last_grant_; }

 private:
  World& world_;
  std::vector<std::shared_ptr<Lock>> in_use_;
  std::map<KeyName, std::shared_ptr<Lock>> latest_;
  BootTime last_grant_;
};

class Daemon final : private StoreListener {
 public:
  struct Options {
    std::string name;
    absl::Duration max_lease;
    size_t acked_replicas = 0;
    size_t acquire_interval_ms = 0;  // at most
    size_t sessionless_percent = 0;
    size_t semaphore_percent = 0;
    bool short_leases = false;  // besides the longest
    bool minimum_holds = false;
    bool uses_roster = true;
    bool no_grace = false;
  };

  Daemon(World* world, Servers* servers, Checker* checker, Options options);
  ~Daemon() override { Exit(/*cleanly=*/false); }

  bool running() const { return store_ != nullptr; }
  Process& process() { return process_; }
  // Its locks stay in use. Only a clean exit signs off.
  void Exit(bool cleanly);
  // It exits cleanly within `delay` of the next kForgot.
  void ExitAfterLoss(absl::Duration delay) { exit_after_loss_ = delay; }
  // Stops serving its sessions' locks, as when their clients are cut off.
  void AbandonLocks();
  // Its sessions resume at `other`. This daemon does not notice, and times them out later.
  void MoveSessionsTo(Daemon& other);
  // The owners that have released a key here ask `other` for it again.
  void SendOwnersTo(Daemon& other) { other.returning_ = released_; }
  // Releases its locks, and acquires no more.
  void Drain();
  void Undrain() { draining_ = false; }
  // When the store last granted it a key or found one busy.
  BootTime last_served() const { return last_served_; }

 private:
  struct Hold {
    std::shared_ptr<Lock> lock;
    BootTime renew_at;
    BootTime release_at;
    // After that many kForgot the store had it for as long as its holder relies on it.
    uint64_t losses = 0;
    uint64_t restored = 0;  // the same, but maybe with a shorter lease
    RenewalNote note = {};
    bool busy = false;  // a request is in flight
    bool has_moved = false;
  };
  struct Pending {
    StoreRequest request;
    BootTime sent;
    uint64_t losses;
  };

  void Submit(decltype(StoreRequest::op) op);
  void Acquire();
  void Tick();
  void Serve();
  void Abandon(const std::string& hold_id);
  void OnStoreReply(StoreReply reply) override;
  void OnStoreEvent(StoreEvent event) override;

  World& world_;
  Checker& checker_;
  const Options options_;
  Process process_;
  std::unique_ptr<Store> store_;       // null once it has exited
  std::map<std::string, Hold> holds_;  // by hold id
  std::map<uint64_t, Pending> pending_;
  std::vector<HoldRef> released_;
  std::vector<HoldRef> returning_;
  uint64_t last_id_ = 0;
  uint64_t losses_ = 0;
  bool owes_reclaimed_ = false;
  bool needs_roster_ = false;  // to end the last grace period early
  bool draining_ = false;
  BootTime last_served_;
  BootTime lost_at_;
  BootTime abandoned_until_;
  BootTime grace_until_;
  std::optional<absl::Duration> exit_after_loss_;
};

}  // namespace holdfast::failover
