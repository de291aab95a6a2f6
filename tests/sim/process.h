// SPDX-License-Identifier: Apache-2.0
//
// A process in simulated time: an event loop with its own clock, which can be frozen and killed.
#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "src/store/alarm.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

// Two clocks with this drift stay within the 0.1 % that daemons allow for during a wait.
inline constexpr double kUsualDrift = 0.0004;

// A clock whose rate is off by up to `drift`, and that starts at up to 100 hours.
inline DriftingClock RandomClock(World* world, double drift) {
  const double rate = 1.0 + drift * static_cast<double>(world->Between(-100, 100)) / 100;
  return {world, rate, world->Between(1, 100) * 3600 * kSecond};
}

// It must live until the end of its scenario.
class Process final : public Clock {
 public:
  // `after_event` runs at the end of each loop iteration.
  Process(World* world, double drift, std::function<void()> after_event)
      : world_(world), clock_(RandomClock(world, drift)), after_event_(std::move(after_event)) {}

  BootTime Now() const override { return clock_.Now(); }
  // Runs the event now, or when a freeze ends; never after Kill().
  void Run(World::Action&& event);
  // The same after `delay` of true time.
  void After(Nanos delay, World::Action&& event);
  void Freeze(Nanos time);
  void Kill() { alive_ = false; }
  bool alive() const { return alive_; }
  bool frozen() const { return frozen_; }
  // Whether it has been frozen at any moment since `then`, in true time.
  bool FrozenSince(Nanos then) const { return thaws_at_ >= then; }
  MakeAlarm Alarms();

 private:
  class Timer;

  World* const world_;
  const DriftingClock clock_;
  const std::function<void()> after_event_;
  bool alive_ = true;
  bool frozen_ = false;
  Nanos thaws_at_ = -1;
  std::vector<World::Action> deferred_;
};

}  // namespace holdfast::sim
