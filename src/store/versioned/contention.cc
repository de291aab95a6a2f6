// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/contention.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "src/base/limits.h"
#include "src/store/versioned/wakeups.h"

namespace holdfast::versioned {
namespace {

// The first conflict usually means only that the cached state was old.
constexpr int kConflictsToBackOff = 2;
constexpr absl::Duration kLongestBackoff = absl::Milliseconds(100);

constexpr int kConflictsToStarve = 3;
constexpr absl::Duration kTimeToStarve = absl::Milliseconds(100);
// The write that is in flight fails, and the next one succeeds. The third is to spare.
constexpr int kRoundTripsPerPause = 3;
// What a batch may need after its wait: to starve, to ask for a pause, and to win it.
constexpr int kRoundTripsToWin = 12;

// Whether no client waits for the response.
bool IsQueueUpkeep(const QueuedRequest& queued) {
  const auto& op = queued.request.op;
  if (const auto* acquire = std::get_if<AcquireOp>(&op)) {
    return acquire->attempt() != nullptr && Enqueues(acquire->attempt()->queue);
  }
  return std::holds_alternative<PassOnOp>(op) || std::holds_alternative<TellOp>(op);
}

bool ChangesOnlyQueue(const Contention::Write& write) {
  return !write.result.new_tokens && write.result.state.record == write.before.record &&
         std::ranges::all_of(write.requests, IsQueueUpkeep);
}

bool IsDistant(const Contention::Write& write) {
  return write.round_trip * kConflictsToStarve > kTimeToStarve;
}

// The shortest lease that runs while the batch waits, as of `since`. Zero if it must not wait.
absl::Duration ShortestLease(const Contention::Write& write, BootTime since) {
  if (!write.daemon.empty() && write.before.record.has_value() &&
      write.before.record->reserved == write.daemon)
    return absl::ZeroDuration();
  absl::Duration shortest = absl::InfiniteDuration();
  const auto add = [&](const HoldRef& ref) {
    const table::HoldRecord* const hold = write.before.FindHold(ref.hold_id);
    if (hold != nullptr) shortest = std::min(shortest, hold->deadline - since - write.lease_lag);
  };
  for (const QueuedRequest& queued : write.requests) {
    const auto& op = queued.request.op;
    if (const auto* renew = std::get_if<RenewOp>(&op)) add(renew->hold);
    if (const auto* release = std::get_if<ReleaseOp>(&op)) add(release->hold);
    const auto* const acquire = std::get_if<AcquireOp>(&op);
    if (acquire == nullptr) continue;
    if (acquire->passes_grace()) return absl::ZeroDuration();
    // A grant's lease counts from its request.
    if (write.result.state.FindHold(acquire->hold.hold_id) != nullptr)
      shortest = std::min(shortest, acquire->lease);
  }
  return shortest;
}

}  // namespace

Contention::Delay Contention::DelayOf(const Write& write, BootTime now, uint64_t random) {
  if (now < write.before.paused_until) {
    delayed_since_ = std::min(delayed_since_, now);
    if (is_starving()) return {};
    // Waiting for one pause after another, it would take seconds to conflict often enough.
    if (IsDistant(write) && conflicts_ > 0 &&
        DelayedFor(now) >= kConflictsToStarve * write.round_trip) {
      return {};
    }
    const absl::Duration spare =
        ShortestLease(write, delayed_since_) - kRoundTripsToWin * write.round_trip;
    const absl::Duration wait =
        std::min(write.before.paused_until - now, spare / 4 - DelayedFor(now));
    return wait > absl::ZeroDuration() ? Delay{.until = now + wait} : Delay{};
  }
  if (!ChangesOnlyQueue(write)) return {};

  if (now < backoff_until_) return {.until = backoff_until_};
  const absl::string_view claimant = ClaimantOf(write.before, now);
  const bool awaits_claim = !claimant.empty() && claimant != write.daemon &&
                            (write.is_busy_key || conflicts_ >= kConflictsToBackOff) &&
                            now - std::min(since_, now) < limits::kClaimTime;
  if (!write.is_fresh) return {.read_first = awaits_claim || backoffs_ > 0};
  // A starving batch would sleep through its pause.
  const bool backs_off = std::exchange(owes_backoff_, false) && !is_starving();
  if (!backs_off && !awaits_claim) return {};
  since_ = std::min(since_, now);
  delayed_since_ = std::min(delayed_since_, now);
  const absl::Duration step = std::max(write.round_trip, absl::Milliseconds(1));
  const absl::Duration longest = std::min(step * (4 << std::min(backoffs_++, 5)), kLongestBackoff);
  backoff_until_ = now + longest * static_cast<int64_t>(1 + random % 64) / 64;
  return {.until = backoff_until_};
}

void Contention::NoteConflict(BootTime now) {
  since_ = std::min(since_, now);
  delayed_since_ = std::min(delayed_since_, now);
  owes_backoff_ = ++conflicts_ >= kConflictsToBackOff;
}

std::optional<absl::Duration> Contention::NoteWrite(const Write& write, BootTime now) {
  // Only a pause that was long enough for this write says that others are starving too.
  if (now + write.round_trip < write.before.paused_until) {
    ++writes_in_pauses_;
    return std::nullopt;
  }
  const int conflicts = conflicts_ - conflicts_when_asked_;
  if (conflicts == 0) return std::nullopt;
  const bool starves =
      conflicts >= kConflictsToStarve &&
      now - std::max(since_, asked_at_) >= kTimeToStarve * (ChangesOnlyQueue(write) ? 2 : 1);
  // A distant daemon would lose its turn in that many tries.
  const bool is_late_claim =
      IsDistant(write) && !write.daemon.empty() && ClaimantOf(write.before, now) == write.daemon;
  if (!starves && !is_late_claim) return std::nullopt;
  conflicts_when_asked_ = conflicts_;
  asked_at_ = now;
  return std::min(write.round_trip * (kRoundTripsPerPause + writes_in_pauses_), kLongestPause);
}

}  // namespace holdfast::versioned
