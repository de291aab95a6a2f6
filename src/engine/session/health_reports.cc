// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/health_reports.h"

#include <algorithm>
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

// Longer than a client's pause between two tries, and shorter than its wait before it leaves.
constexpr absl::Duration kUnreachableKeyTime = absl::Milliseconds(600);
// The oldest, which include those that are stuck. It bounds the cost of a ping.
constexpr size_t kMaxWaitersChecked = 32;

// A store with several parts refuses the keys of a part that it cannot reach.
bool IsUnreachable(const StoreFailure* failure) {
  return failure != nullptr && (failure->kind == StoreFailureKind::kUnreachable ||
                                failure->kind == StoreFailureKind::kRefused);
}

// Null: the key is gone.
bool IsStuck(const Key* key, BootTime now) {
  if (key == nullptr || key->requests().list.empty()) return false;
  const KeyRequest& first = key->requests().list.front();
  return IsUnreachable(key->requests().last_failure.get()) ||
         (first.in_flight() && now - first.sent >= kSilentStoreTime);
}

bool ShowsTrouble(const StoreReply& reply) {
  const auto* const failure = std::get_if<StoreFailure>(&reply.result);
  return failure != nullptr && MayPass(failure->kind);
}

}  // namespace

void HealthReports::Handle(Probe command) {
  if (ctx_.draining) return ctx_.outbox.Send(command.channel, EndStream{Environment::Draining()});
  // To a client that has no daemon, PENDING is reason enough to try this one.
  const bool has_store = ctx_.store_up && !IsStoreSilentFor(kSilentStoreTime);
  if (has_store) ctx_.outbox.Send(command.channel, Health{HealthStatus::kPending});
  Inspect read{.head = {}, .name = std::move(command.name)};
  const bool names_key = Validate(read).ok();
  // A resume would lose a lock that this daemon's policy does not allow.
  const bool allowed = !names_key || ctx_.Allows(command.principal, Action::kAcquire, read.name);
  if (!has_store || !allowed || !CanTakeSessions()) {
    return ctx_.outbox.Send(command.channel, Health{HealthStatus::kImpaired});
  }
  if (!names_key) read.name = {ctx_.options.default_namespace, "probe"};
  ctx_.outbox.Request(InspectOp{std::move(read.name)},
                      ForHealthProbe{command.channel, command.from_other_store});
}

void HealthReports::OnProbed(const ForHealthProbe& probe, const StoreReply& reply) {
  if (ctx_.sessions.OfChannel(probe.channel) != nullptr) return;  // its client did not wait
  // Equal stores can have different ids, so only the missing lock shows that this is another.
  const auto* const report = std::get_if<KeyReport>(&reply.result);
  const bool lacks_lock = probe.from_other_store && (report == nullptr || report->holders.empty());
  const bool serves = !ShowsTrouble(reply) && !lacks_lock && CanTakeSessions() && !ctx_.draining;
  ctx_.outbox.Send(probe.channel,
                   Health{serves ? HealthStatus::kServing : HealthStatus::kImpaired});
}

bool HealthReports::CanTakeSessions() const {
  return ctx_.store_up && ctx_.now >= recovering_until_ && ctx_.now >= ctx_.overloaded_until;
}

void HealthReports::Subscribe(uint64_t channel) {
  subscribers_.try_emplace(channel);
  Report(channel);
}

void HealthReports::Unsubscribe(uint64_t channel) {
  const auto it = subscribers_.find(channel);
  if (it == subscribers_.end()) return;
  ctx_.timers.Disarm({TimerKind::kHealth, channel}, it->second.timer_at);
  subscribers_.erase(it);
}

void HealthReports::Report(uint64_t channel) {
  const auto it = subscribers_.find(channel);
  if (it == subscribers_.end()) return;
  Subscriber& subscriber = it->second;
  Session* const session = ctx_.sessions.OfChannel(channel);
  if (session == nullptr || session->ending()) return Unsubscribe(channel);
  const Timer timer{TimerKind::kHealth, channel};

  if (session->as<session_state::Resuming>() != nullptr) {
    if (ctx_.now >= subscriber.next_progress) {
      const bool stalls = IsStoreSilentFor(kSilentStoreInResume);
      ctx_.outbox.Send(channel, Health{stalls ? HealthStatus::kImpaired : HealthStatus::kPending});
      subscriber.next_progress = ctx_.now + kResumeProgressInterval;
    }
    return ctx_.timers.Arm(timer, subscriber.next_progress, &subscriber.timer_at);
  }
  const BootTime late_at = session->lease_ends.FirstLateRenewal();
  const bool is_slow = IsStoreSilentFor(kSilentStoreTime) || late_at < ctx_.now ||
                       ctx_.now < subscriber.unreachable_until ||
                       IsStuck(ctx_.keys.Find(subscriber.failed_key), ctx_.now) ||
                       HasStuckWaiter(*session);
  const HealthStatus status =
      !ctx_.store_up || is_slow ? HealthStatus::kImpaired : HealthStatus::kServing;
  if (std::exchange(subscriber.reported, status) != status)
    ctx_.outbox.Send(channel, Health{status});
  if (status == HealthStatus::kImpaired) session->reported_impaired = true;
  if (!ctx_.store_up) return;
  // With a short lease, the next ping would come too late for a move.
  const BootTime next = is_slow ? ctx_.now + kRecheckInterval : late_at + absl::Milliseconds(1);
  if (!next.is_infinite()) ctx_.timers.Arm(timer, next, &subscriber.timer_at);
}

bool HealthReports::HasStuckWaiter(const Session& session) const {
  size_t looked = 0;
  for (const LocalId id : session.waiters) {
    if (++looked > kMaxWaitersChecked) break;
    if (IsStuck(queue_.Get(id).key, ctx_.now)) return true;
  }
  return false;
}

void HealthReports::OnTimer(uint64_t channel) {
  if (channel == 0) {
    silence_timer_at_ = BootTime::Infinite();
    if (IsStoreSilentFor(kSilentStoreTime))
      return ctx_.tasks.Begin({.kind = DeferredTask::Kind::kReportHealth});
    return WatchForSilence();
  }
  const auto it = subscribers_.find(channel);
  if (it != subscribers_.end()) it->second.timer_at = BootTime::Infinite();
  Report(channel);
}

void HealthReports::OnStoreChange(bool up) {
  if (up == ctx_.store_up) return;
  // A daemon that has just started offers itself at once.
  if (std::exchange(has_lost_store_, !up)) recovering_until_ = ctx_.now + kRecoveryTime;
  awaiting_store_since_ = BootTime::Infinite();
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kReportHealth});
}

void HealthReports::OnLeaseReply(const StoreReply& reply) {
  // A store that refuses writes still responds to a probe's read.
  if (ShowsTrouble(reply)) recovering_until_ = ctx_.now + kRecoveryTime;
}

void HealthReports::OnKeyReply(const Key& key, const StoreReply& reply) {
  if (!IsUnreachable(std::get_if<StoreFailure>(&reply.result))) return;
  // If that part of the store is down for all daemons, a probe of another key must not draw
  // clients.
  recovering_until_ = ctx_.now + kRecoveryTime;
  const RequestList& requests = key.requests().list;
  const auto request = std::ranges::find(requests, reply.id, &KeyRequest::id);
  const Session* const session =
      request == requests.end() ? nullptr : ctx_.sessions.Named(request->ref.session);
  const auto it = session == nullptr ? subscribers_.end() : subscribers_.find(session->channel());
  if (it == subscribers_.end()) return;
  it->second.failed_key = key.id;
  it->second.unreachable_until = ctx_.now + kUnreachableKeyTime;
  Report(it->first);
}

void HealthReports::NoteStoreRequests() {
  if (awaiting_store_since_.is_infinite() &&
      (ctx_.outbox.awaits_store() || watchdog_.in_flight() > 0)) {
    awaiting_store_since_ = ctx_.now;
    WatchForSilence();
  }
}

void HealthReports::WatchForSilence() {
  if (subscribers_.empty() || awaiting_store_since_.is_infinite()) return;
  ctx_.timers.Arm({TimerKind::kHealth, 0}, awaiting_store_since_ + kSilentStoreTime,
                  &silence_timer_at_);
}

bool HealthReports::IsStoreSilentFor(absl::Duration time) const {
  return !awaiting_store_since_.is_infinite() && ctx_.now - awaiting_store_since_ >= time;
}

bool HealthReports::ContinueReport(DeferredTask& task) {
  const auto it = subscribers_.lower_bound(task.next);
  if (it == subscribers_.end()) return false;
  const uint64_t channel = it->first;
  task.next = channel + 1;
  Report(channel);
  return true;
}

}  // namespace holdfast::engine
