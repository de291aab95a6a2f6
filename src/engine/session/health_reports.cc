// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/health_reports.h"

#include <utility>

#include "src/base/features.h"
#include "src/engine/api/validate.h"

namespace holdfast::engine {
namespace {

// A resume has little time, and nothing to lose by a move.
constexpr absl::Duration kSilentStoreInResume = absl::Seconds(1);
// Daemons regain a store at different moments. The first must not draw the clients of the others.
constexpr absl::Duration kRecoveryTime = absl::Seconds(2);
// Well within the time for which a client waits before it leaves.
constexpr absl::Duration kRecheckInterval = absl::Milliseconds(250);

bool ShowsTrouble(const StoreReply& reply) {
  const auto* const failure = std::get_if<StoreFailure>(&reply.result);
  return failure != nullptr && MayPass(failure->kind);
}

}  // namespace

void HealthReports::Handle(Probe command) {
  if (turn_.draining) return outbox_.Send(command.channel, EndStream{Turn::Draining()});
  // To a client that has no daemon, PENDING is reason enough to try this one.
  const bool has_store = turn_.store_up && !IsStoreSilentFor(kSilentStoreTime);
  if (has_store) outbox_.Send(command.channel, Health{HealthStatus::kPending});
  if (!has_store || !CanTakeSessions()) {
    return outbox_.Send(command.channel, Health{HealthStatus::kImpaired});
  }
  Inspect read{.head = {}, .name = std::move(command.name)};
  if (!Validate(read).ok()) read.name = {turn_.options.default_namespace, "probe"};
  outbox_.Ask(InspectOp{std::move(read.name)}, ForProbe{command.channel});
}

void HealthReports::OnProbed(const ForProbe& probe, const StoreReply& reply) {
  if (sessions_.OfChannel(probe.channel) != nullptr) return;  // its client did not wait
  const bool serves = !ShowsTrouble(reply) && CanTakeSessions() && !turn_.draining;
  outbox_.Send(probe.channel, Health{serves ? HealthStatus::kServing : HealthStatus::kImpaired});
}

bool HealthReports::CanTakeSessions() const {
  return turn_.store_up && turn_.now >= recovering_until_ && turn_.now >= turn_.overloaded_until;
}

void HealthReports::Subscribe(uint64_t channel) {
  subscribers_.try_emplace(channel);
  Report(channel);
}

void HealthReports::Unsubscribe(uint64_t channel) {
  const auto it = subscribers_.find(channel);
  if (it == subscribers_.end()) return;
  timers_.Disarm({TimerKind::kHealth, channel}, it->second.timer_at);
  subscribers_.erase(it);
}

void HealthReports::Report(uint64_t channel) {
  const auto it = subscribers_.find(channel);
  if (it == subscribers_.end()) return;
  Subscriber& subscriber = it->second;
  const Session* const session = sessions_.OfChannel(channel);
  if (session == nullptr || session->ending()) return Unsubscribe(channel);
  const Timer timer{TimerKind::kHealth, channel};

  if (session->as<session_state::Resuming>() != nullptr) {
    if (turn_.now >= subscriber.next_progress) {
      const bool stalls = IsStoreSilentFor(kSilentStoreInResume);
      outbox_.Send(channel, Health{stalls ? HealthStatus::kImpaired : HealthStatus::kPending});
      subscriber.next_progress = turn_.now + kResumeProgressInterval;
    }
    return timers_.Arm(timer, subscriber.next_progress, &subscriber.timer_at);
  }
  const bool is_slow =
      IsStoreSilentFor(kSilentStoreTime) || session->lease_ends->HasLateRenewal(turn_.now);
  const HealthStatus status =
      !turn_.store_up || is_slow ? HealthStatus::kImpaired : HealthStatus::kServing;
  if (std::exchange(subscriber.reported, status) != status) outbox_.Send(channel, Health{status});
  if (turn_.store_up && is_slow) {
    timers_.Arm(timer, turn_.now + kRecheckInterval, &subscriber.timer_at);
  }
}

void HealthReports::OnTimer(uint64_t channel) {
  const auto it = subscribers_.find(channel);
  if (it != subscribers_.end()) it->second.timer_at = BootTime::Infinite();
  Report(channel);
}

void HealthReports::OnStoreChange(bool up) {
  if (up == turn_.store_up) return;
  // A daemon that has just started offers itself at once.
  if (std::exchange(has_lost_store_, !up)) recovering_until_ = turn_.now + kRecoveryTime;
  awaiting_store_since_ = BootTime::Infinite();
  chores_.Begin({.kind = Chore::Kind::kReportHealth});
}

void HealthReports::OnLeaseReply(const StoreReply& reply) {
  // A store that refuses writes still responds to a probe's read.
  if (ShowsTrouble(reply)) recovering_until_ = turn_.now + kRecoveryTime;
}

void HealthReports::NoteStoreRequests() {
  if (awaiting_store_since_.is_infinite() &&
      (outbox_.awaits_store() || watchdog_.under_way() > 0)) {
    awaiting_store_since_ = turn_.now;
  }
}

bool HealthReports::IsStoreSilentFor(absl::Duration time) const {
  return !awaiting_store_since_.is_infinite() && turn_.now - awaiting_store_since_ >= time;
}

bool HealthReports::ReportMore(Chore& chore) {
  const auto it = subscribers_.lower_bound(chore.next);
  if (it == subscribers_.end()) return false;
  const uint64_t channel = it->first;
  chore.next = channel + 1;
  Report(channel);
  return true;
}

}  // namespace holdfast::engine
