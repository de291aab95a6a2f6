// SPDX-License-Identifier: Apache-2.0
//
// The simulated servers behind the daemons of one scenario.
#pragma once

#include <memory>
#include "src/store/store.h"
#include "tests/sim/fleet/process.h"

namespace holdfast::sim::fleet {

inline constexpr int kKeys = 3;
inline KeyName KeyAt(int key) { return {"default", absl::StrCat("k", key)}; }

class Backend {
 public:
  virtual ~Backend() = default;
  // The store of a daemon that runs in `process`.
  virtual std::unique_ptr<Store> Connect(Process* process) = 0;
  // Stalls or breaks a connection.
  virtual void DisturbNetwork() = 0;
  // Restarts a server empty, or promotes a replica that is behind, if this kind of store can.
  virtual void LoseData() = 0;
};

// One lock table with the failover rules of Redis behind Sentinel.
std::unique_ptr<Backend> MakeReplicatedBackend(World* world, absl::Duration max_lease);
// The real Redlock logic over three lock tables.
std::unique_ptr<Backend> MakeRedlockBackend(World* world, absl::Duration max_lease);
// The real versioned store over a service like etcd or ZooKeeper.
std::unique_ptr<Backend> MakeVersionedBackend(World* world);

}  // namespace holdfast::sim::fleet
