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

bool CanWaitUntil(const Contention::Write& write, BootTime until, BootTime now) {
  if (!write.daemon.empty() && write.before.record.has_value() &&
      write.before.record->reserved == write.daemon)
    return false;
  const absl::Duration least_lease = 4 * (until - now);
  const auto outlasts = [&](const HoldRef& ref) {
    const table::HoldRecord* const hold = write.before.FindHold(ref.hold_id);
    return hold == nullptr || hold->deadline - now > least_lease;
  };
  return std::ranges::all_of(write.requests, [&](const QueuedRequest& queued) {
    const auto& op = queued.request.op;
    if (const auto* renew = std::get_if<RenewOp>(&op)) return outlasts(renew->hold);
    if (const auto* release = std::get_if<ReleaseOp>(&op)) return outlasts(release->hold);
    // A grant's lease counts from its request.
    const auto* const acquire = std::get_if<AcquireOp>(&op);
    return acquire == nullptr || (!acquire->passes_grace() &&
                                  (acquire->lease > least_lease ||
                                   write.result.state.FindHold(acquire->hold.hold_id) == nullptr));
  });
}

}  // namespace

Contention::Delay Contention::DelayOf(const Write& write, BootTime now, uint64_t random) {
  if (const BootTime until = write.before.paused_until; now < until) {
    return !is_starving() && CanWaitUntil(write, until, now) ? Delay{.until = until} : Delay{};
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
  const absl::Duration step = std::max(write.round_trip, absl::Milliseconds(1));
  const absl::Duration longest = std::min(step * (4 << std::min(backoffs_++, 5)), kLongestBackoff);
  backoff_until_ = now + longest * static_cast<int64_t>(1 + random % 64) / 64;
  return {.until = backoff_until_};
}

void Contention::NoteConflict(BootTime now) {
  since_ = std::min(since_, now);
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
  const bool is_late_claim = write.round_trip * kConflictsToStarve > kTimeToStarve &&
                             !write.daemon.empty() && ClaimantOf(write.before, now) == write.daemon;
  if (!starves && !is_late_claim) return std::nullopt;
  conflicts_when_asked_ = conflicts_;
  asked_at_ = now;
  return std::min(write.round_trip * (kRoundTripsPerPause + writes_in_pauses_), kLongestPause);
}

}  // namespace holdfast::versioned
