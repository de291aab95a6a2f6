// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/exit_losses.h"

#include <algorithm>
#include <chrono>

#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "server/codec/convert.h"
#include "server/diagnosis/judge_daemon.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kMinFleetReadInterval = absl::Seconds(2);
constexpr absl::Duration kMaxFleetReadIntervalPerDaemon = absl::Milliseconds(500);
constexpr std::chrono::milliseconds kFleetReadWait{250};
// After an outage every daemon looks dead until it has reconnected.
constexpr absl::Duration kReconnectTime = absl::Seconds(15);

bool AreHeartbeatsReliable(const LoopSnapshot& snapshot) {
  using Kind = engine::HistoryEvent::Kind;
  bool was_down = false;
  for (const engine::HistoryEvent& event : snapshot.incidents) {
    was_down = was_down || event.kind == Kind::kStoreDown;
    if (was_down && event.kind == Kind::kStoreUp && snapshot.at - event.at < kReconnectTime) {
      return false;
    }
  }
  return snapshot.status.store_up && !snapshot.store_refusing;
}

}  // namespace

void ExitLosses::State::Take(const absl::StatusOr<FleetReport>& report, BootTime asked) {
  const std::lock_guard<std::mutex> lock(mutex);
  --reading;
  answered.notify_all();
  if (!report.ok()) return;
  losses.clear();
  const auto add = [&](absl::string_view reason, uint64_t locks, absl::Duration age) {
    if (locks == 0 || age >= kRecently) return;
    losses.push_back({std::string(reason), locks, asked + (kRecently - age)});
  };
  absl::flat_hash_set<std::string> running;
  for (const v1::DaemonInfo& daemon : report->daemons.daemons()) {
    if (daemon.state() < v1::DAEMON_STATE_STOPPED) running.insert(daemon.daemon_id());
    if (daemon.state() != v1::DAEMON_STATE_DEAD) continue;
    add("crashed", daemon.holds(), DurationOf(daemon.since_heartbeat()));
  }
  for (const engine::HistoryEvent& event : report->incidents.events) {
    if (event.kind != engine::HistoryEvent::Kind::kLost) continue;
    const auto reason = static_cast<size_t>(event.reason);
    if (running.contains(event.client->daemon_id) || reason >= engine::kLossReasonNames.size()) {
      continue;
    }
    add(engine::kLossReasonNames[reason], 1, report->incidents.now - event.at);
  }
  // Random, so that daemons that started together do not keep reading together.
  const double share = static_cast<double>(absl::HashOf(asked.nanos()) % 1024) / 1024;
  const auto daemons = static_cast<double>(running.size());
  next_read = std::max(next_read, asked + kMaxFleetReadIntervalPerDaemon * (share * daemons));
}

void ExitLosses::State::Take(const absl::StatusOr<std::vector<EngineLoop::Handover>>& open,
                             BootTime asked) {
  const std::lock_guard<std::mutex> lock(mutex);
  --reading;
  answered.notify_all();
  if (!open.ok()) return;
  handovers.clear();
  for (const EngineLoop::Handover& handover : *open) {
    if (!IsRecentLoss(handover)) continue;
    handovers.push_back({"not_resumed", handover.locks, asked + (kRecently - handover.age)});
  }
}

std::map<std::string, uint64_t> ExitLosses::Recent(const LoopSnapshot& snapshot) {
  const BootTime now = clock_.Now();
  std::unique_lock<std::mutex> lock(state_->mutex);
  if (state_->reading == 0 && now >= state_->next_read && AreHeartbeatsReliable(snapshot)) {
    state_->reading = 2;
    state_->next_read = now + kMinFleetReadInterval;
    loop_.ReportFleet(/*with_activity=*/true,
                      [state = state_, now](const auto& report) { state->Take(report, now); });
    loop_.ReportHandovers([state = state_, now](const auto& open) { state->Take(open, now); });
    state_->answered.wait_for(lock, kFleetReadWait, [this] { return state_->reading == 0; });
  }
  std::map<std::string, uint64_t> by_reason = {{"crashed", 0}, {"drained", 0}, {"not_resumed", 0}};
  for (const std::vector<Loss>* losses : {&state_->losses, &state_->handovers}) {
    for (const Loss& loss : *losses) {
      if (loss.counts_until > now) by_reason[loss.reason] += loss.locks;
    }
  }
  return by_reason;
}

}  // namespace holdfast::server
