// SPDX-License-Identifier: Apache-2.0
//
// The simulated servers behind the daemons of one scenario.
#pragma once

#include <memory>
#include <string>

#include "src/store/store.h"
#include "tests/sim/link.h"

namespace holdfast::sim {

inline constexpr int kMaxKeys = 3;
inline KeyName KeyAt(int64_t key) { return {"default", absl::StrCat("k", key)}; }

class Backend {
 public:
  virtual ~Backend() = default;
  // The store of the daemon with this id, which runs in `process`.
  virtual std::unique_ptr<Store> Connect(const std::string& daemon, Process* process,
                                         Link* link) = 0;
  // Restarts a server empty, or promotes a replica that is behind, if this kind of store can.
  virtual void LoseData() = 0;
};

// The real Redlock logic over three lock tables.
std::unique_ptr<Backend> MakeRedlockBackend(World* world, absl::Duration max_lease);
// The real versioned store over a service like etcd or ZooKeeper.
std::unique_ptr<Backend> MakeVersionedBackend(World* world);

}  // namespace holdfast::sim
