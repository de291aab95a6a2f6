// SPDX-License-Identifier: Apache-2.0
//
// Processes and network links in simulated time. Both live until the end of their scenario.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>
#include <vector>
#include "src/store/alarm.h"
#include "tests/sim/world.h"

namespace holdfast::sim::fleet {

// A clock that is off by up to 0.04 %.
inline DriftingClock RandomClock(World* world) {
  const double rate = 1.0 + static_cast<double>(world->Between(-400, 400)) / 1e6;
  return {world, rate, world->Between(1, 100) * 3600 * kSecond};
}

// One direction of a connection: it delays messages and keeps their order.
class Pipe {
 public:
  explicit Pipe(World* world) : world_(world) {}

  void Send(World::Action on_arrival) {
    last_ = std::max(last_, world_->now() + world_->Millis(0, 2));
    world_->After(last_ - world_->now(), std::move(on_arrival));
  }
  // What is sent from now on arrives after that time at the earliest.
  void Stall(Nanos time) { last_ = std::max(last_, world_->now() + time); }

 private:
  World* world_;
  Nanos last_ = 0;
};

// An event loop that can be paused and killed.
class Process final : public Clock {
 public:
  // `after_event` runs at the end of each loop iteration.
  Process(World* world, std::function<void()> after_event)
      : world_(world), clock_(RandomClock(world)), after_event_(std::move(after_event)) {}

  BootTime Now() const override { return clock_.Now(); }
  // Runs the event now, or when a pause ends; never after Kill().
  void Run(World::Action event);
  void Pause(Nanos time);
  void Kill() { alive_ = false; }
  bool alive() const { return alive_; }
  MakeAlarm Alarms();

 private:
  class Timer;

  World* const world_;
  const DriftingClock clock_;
  const std::function<void()> after_event_;
  bool alive_ = true;
  bool paused_ = false;
  std::vector<World::Action> deferred_;
};

}  // namespace holdfast::sim::fleet
