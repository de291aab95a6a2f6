// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/process.h"

#include <algorithm>
#include <memory>

namespace holdfast::sim {

// Stores set their alarm in every loop iteration, so only an earlier time schedules an event.
class Process::Timer final : public Alarm {
 public:
  Timer(Process* process, std::function<void()> ring)
      : process_(*process), ring_(std::move(ring)) {}

  void Set(absl::Duration after) override {
    due_ = process_.world_->now() +
           process_.clock_.TrueDelay(ToNanos(std::max(after, absl::ZeroDuration())));
    if (due_ + kSlack < scheduled_) Schedule();
  }

 private:
  static constexpr Nanos kSlack = kMillisecond / 2;

  void Schedule() {
    World& world = *process_.world_;
    scheduled_ = due_ + kSlack / 2;
    world.After(scheduled_ - world.now(), [this, at = scheduled_] {
      if (at != scheduled_) return;
      scheduled_ = INT64_MAX;
      due_ > at ? Schedule() : process_.Run([this] { ring_(); });
    });
  }

  Process& process_;
  const std::function<void()> ring_;
  Nanos due_ = 0;
  Nanos scheduled_ = INT64_MAX;
};

void Process::Run(World::Action&& event) {
  if (!alive_) return;
  if (frozen_) return deferred_.push_back(std::move(event));
  event();
  after_event_();
}

void Process::After(Nanos delay, World::Action&& event) {
  world_->After(delay, [this, event = std::move(event)]() mutable { Run(std::move(event)); });
}

void Process::Freeze(Nanos time) {
  if (std::exchange(frozen_, true)) return;
  thaws_at_ = world_->now() + time;
  world_->After(time, [this] {
    frozen_ = false;
    for (World::Action& event : std::exchange(deferred_, {})) Run(std::move(event));
  });
}

MakeAlarm Process::Alarms() {
  return
      [this](std::function<void()> ring) { return std::make_unique<Timer>(this, std::move(ring)); };
}

}  // namespace holdfast::sim
