// SPDX-License-Identifier: Apache-2.0
#include "server/metrics/monitor.h"

#include <algorithm>
#include <utility>

namespace holdfast::server {
namespace {

constexpr absl::Duration kTickPeriod = absl::Milliseconds(250);
// Well below the one second that Kubernetes allows a probe by default.
constexpr absl::Duration kMaxSnapshotWait = absl::Milliseconds(500);

}  // namespace

Monitor::Monitor(EngineLoop* loop, const Clock* clock)
    : loop_(*loop),
      clock_(*clock),
      last_tick_(clock->Now()),
      ticks_(kTickPeriod, [this] { Tick(); }) {}

void Monitor::State::Take(LoopSnapshot snapshot) {
  const std::lock_guard<std::mutex> lock(mutex);
  latest = std::make_shared<const LoopSnapshot>(std::move(snapshot));
  if (asked_at.has_value()) lag.Record(latest->at.nanos() - asked_at->nanos());
  asked_at.reset();
  answered.notify_all();
  if (sampled != nullptr) {
    if (latest->at - sampled->at < kSamplePeriod) return;
    if (samples.size() == kMaxSamples) samples.pop_front();
    samples.push_back(SampleBetween(*sampled, *latest));
  }
  sampled = latest;
}

void Monitor::Ask(BootTime due) {
  const bool outstanding = state_->asked_at.has_value();
  state_->asked_at = std::min(state_->asked_at.value_or(due), due);
  if (outstanding) return;
  loop_.Snapshot([state = state_](LoopSnapshot snapshot) { state->Take(std::move(snapshot)); });
}

void Monitor::Tick() {
  const BootTime now = clock_.Now();
  // If the whole process was paused or throttled, this thread is late too.
  const BootTime due = std::min(now, std::exchange(last_tick_, now) + kTickPeriod);
  const std::lock_guard<std::mutex> lock(state_->mutex);
  Ask(due);
}

Observation Monitor::Observe() {
  const BootTime began = clock_.Now();
  std::unique_lock<std::mutex> lock(state_->mutex);
  state_->answered.wait_for(lock, absl::ToChronoMilliseconds(kMaxSnapshotWait), [&] {
    if (state_->latest->at >= began) return true;
    Ask(clock_.Now());
    return false;
  });
  const BootTime now = clock_.Now();
  return {state_->latest, state_->lag, now - state_->asked_at.value_or(now)};
}

std::vector<Sample> Monitor::RecentSamples() const {
  const std::lock_guard<std::mutex> lock(state_->mutex);
  return {state_->samples.begin(), state_->samples.end()};
}

}  // namespace holdfast::server
