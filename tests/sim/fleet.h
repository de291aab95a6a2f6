// SPDX-License-Identifier: Apache-2.0
//
// The daemons of one scenario. Clients know addresses, and each address has at most one daemon
// that accepts connections.
#pragma once

#include <deque>
#include <vector>

#include "tests/sim/daemon.h"

namespace holdfast::sim {

class Fleet {
 public:
  Fleet(World* world, Checker* checker) : world_(*world), checker_(*checker) {}

  // Starts a daemon at each address. `options` and `backend` outlive the fleet.
  void Start(const DaemonOptions* options, Backend* backend, int64_t addresses, Nanos store_delay) {
    options_ = options;
    backend_ = backend;
    listeners_.resize(static_cast<size_t>(addresses));
    for (size_t address = 0; address < size(); ++address) {
      store_links_.emplace_back(&world_, store_delay);
      Replace(address);
    }
  }

  // A new daemon takes over the address, even if the former one still runs.
  void Replace(size_t address) {
    listeners_[address] = &daemons_.emplace_back(&world_, *options_, backend_, &store_link(address),
                                                 &checker_, daemons_.size());
    world_.Note(listeners_[address]->name(), " starts at address ", address);
  }
  // The address has no daemon from now on, and gets a new one after `downtime`. Returns the former
  // one, or null.
  Daemon* Vacate(size_t address, Nanos downtime) {
    Daemon* const former = std::exchange(listeners_[address], nullptr);
    if (former != nullptr) world_.After(downtime, [this, address] { Replace(address); });
    return former;
  }
  void Crash(size_t address, Nanos downtime) {
    checker_.Count("daemon kills");
    if (Daemon* const daemon = Vacate(address, downtime)) daemon->Kill();
  }

  size_t size() const { return listeners_.size(); }
  size_t AnyAddress() { return static_cast<size_t>(world_.Between(0, std::ssize(listeners_) - 1)); }
  // Null: connections are refused.
  Daemon* At(size_t address) const { return listeners_[address]; }
  Link& store_link(size_t address) { return store_links_[address]; }
  // Also those that have exited.
  std::deque<Daemon>& daemons() { return daemons_; }

 private:
  World& world_;
  Checker& checker_;
  const DaemonOptions* options_ = nullptr;
  Backend* backend_ = nullptr;
  std::deque<Link> store_links_;
  std::deque<Daemon> daemons_;
  std::vector<Daemon*> listeners_;
};

}  // namespace holdfast::sim
