// SPDX-License-Identifier: Apache-2.0
//
// The simulated time, the random numbers and the transcript of one scenario. Everything in a
// scenario follows from its seed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "src/base/clock.h"

namespace holdfast::failover {

// How often each notable thing has happened, over all scenarios of a search.
using Coverage = std::map<std::string, uint64_t>;

// tests/sim overrides the virtual functions, to run the servers in its own time.
class World : public Clock {
 public:
  static constexpr BootTime kStart = BootTime::FromNanos(100'000'000'000'000);

  World(uint64_t seed, bool with_transcript, Coverage* coverage)
      : seed_(seed), random_(seed), with_transcript_(with_transcript), coverage_(*coverage) {}

  BootTime Now() const override { return now_; }
  // The wall clock of all servers.
  int64_t UnixMicros() const { return 1'800'000'000'000'000 + (Now() + wall_step_).nanos() / 1000; }
  void StepWallClock(absl::Duration by) { wall_step_ += by; }

  // Events that are due together run in the order in which they were added.
  virtual void At(BootTime time, std::function<void()> event) {
    events_.emplace(std::max(time, now_), std::move(event));
  }
  void After(absl::Duration delay, std::function<void()> event) {
    At(Now() + delay, std::move(event));
  }
  // Stops early at the first violation.
  void Run(absl::Duration span) {
    const BootTime end = now_ + span;
    while (violation_.empty() && !events_.empty() && events_.begin()->first <= end) {
      const auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    if (violation_.empty()) now_ = end;
  }

  uint64_t Random() { return random_(); }
  // A sequence of its own, so that a change in one part of the store leaves the rest of a
  // transcript as it is.
  std::mt19937_64 RandomFor(const std::string& name) const {
    return std::mt19937_64(seed_ ^ std::hash<std::string>()(name));
  }
  size_t Below(size_t bound) { return Random() % bound; }
  bool Chance(size_t percent) { return Below(100) < percent; }
  absl::Duration Millis(size_t least, size_t most) {
    return absl::Microseconds(least * 1000 + Below((most - least) * 1000 + 1));
  }
  template <typename Items>
  auto Pick(const Items& items) {
    return items[Below(std::size(items))];
  }

  bool with_transcript() const { return with_transcript_; }
  template <typename... Parts>
  void Note(const Parts&... parts) {
    if (!with_transcript_) return;
    const double seconds = absl::ToDoubleSeconds(now_ - kStart);
    absl::StrAppend(&transcript_, absl::StrFormat("%10.6f ", seconds), parts..., "\n");
  }
  const std::string& transcript() const { return transcript_; }
  void Count(const std::string& what) { ++coverage_[what]; }

  virtual void Fail(const std::string& violation) {
    Note("VIOLATION: ", violation);
    if (violation_.empty()) violation_ = violation;
  }
  const std::string& violation() const { return violation_; }

 private:
  const uint64_t seed_;
  std::mt19937_64 random_;
  const bool with_transcript_;
  Coverage& coverage_;
  BootTime now_ = kStart;
  absl::Duration wall_step_;
  std::multimap<BootTime, std::function<void()>> events_;
  std::string transcript_;
  std::string violation_;
};

}  // namespace holdfast::failover
