// SPDX-License-Identifier: Apache-2.0
#include "client/lib/daemon_selector.h"

#include <algorithm>
#include <utility>

#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

using Problem = DaemonSelector::Problem;

// The oldest of these has had several seconds, which is enough for a slow handshake.
constexpr size_t kMaxProbes = 8;
// Each resume that was replaced doubles the timeout of the next, so that a slow one can finish.
constexpr int kMaxDoublings = 3;

// How long a new connection may be silent before another is started beside it. One therefore starts
// within the first quarter of whatever time an outage leaves.
absl::Duration DialTimeout(absl::Duration time_left) {
  return std::clamp(time_left / 4, absl::Milliseconds(100), absl::Seconds(1));
}

// A stream that works is in no hurry, and all clients search at once when the store is down.
absl::Duration MaxProbePause(Problem problem, absl::Duration time_left) {
  return problem == Problem::kSilent
             ? std::min(DialTimeout(time_left), Backoff::kLongest)
             : std::clamp(time_left / 2, absl::Seconds(1), absl::Seconds(5));
}

// The slowest store that is worth a move. A resume takes two round trips to the store. A daemon
// renews late only if its own take longer than this, so equally slow daemons keep their clients.
absl::Duration MaxStoreTime(const DaemonSelector::Situation& situation) {
  const absl::Duration time = std::min(situation.time_left / 3, kSilentStoreTime);
  return situation.resuming ? std::min(time, situation.age / 3) : time;
}

}  // namespace

bool DaemonSelector::OnConnected(StreamId stream, std::optional<v1::ClientProcess> process) {
  Candidate* const candidate = stream == current() ? &current_ : FindProbe(stream);
  if (candidate != nullptr) candidate->process = std::move(process);
  return candidate != nullptr;
}

void DaemonSelector::OnOpened(const std::string& daemon_id) {
  EndSearch();
  current_.opened = true;
  own_daemon_id_ = daemon_id;
  next_turn_ = current_.turn + 1;
  dials_ = 0;
  replaced_resumes_ = 0;
}

void DaemonSelector::OnEnded(bool worked, bool same_address, BootTime now) {
  EndSearch();
  // Not the turn after the last probe, which could skip the same candidate in every round.
  next_turn_ = current_.turn + (same_address ? 0 : 1);
  current_ = {};
  if (worked) dial_backoff_.Reset();
  next_dial_ = worked ? now : now + dial_backoff_.Next(std::min(dial_timeout_, Backoff::kLongest));
}

void DaemonSelector::Drop(bool worked, BootTime now, bool same_address) {
  if (current() == 0) return;
  effects_.emplace_back(DropStream{current()});
  OnEnded(worked, same_address, now);
}

absl::Duration DaemonSelector::ResumeTimeout(absl::Duration time_left,
                                             absl::Duration open_timeout) const {
  absl::Duration timeout = DialTimeout(time_left);
  if (current_.responded.has_value()) timeout = 2 * kResumeProgressInterval;
  if (current_.is_old) timeout = open_timeout;
  return timeout * (1 << std::min(replaced_resumes_, kMaxDoublings));
}

bool DaemonSelector::OnProbeResponse(StreamId stream, const v1::Health& health,
                                     const Situation& situation, BootTime now) {
  Candidate* const probe = FindProbe(stream);
  if (probe == nullptr) return false;
  const BootTime responded = probe->responded.value_or(now);
  probe->responded = responded;
  // The session's own daemon resumes it without the store.
  const bool is_own = health.daemon_id() == own_daemon_id_;
  const bool is_pending = health.status() == v1::HEALTH_STATUS_PENDING;
  const bool is_serving = health.status() == v1::HEALTH_STATUS_SERVING;
  const bool is_ready = is_serving && now - responded <= MaxStoreTime(situation);
  bool replaces = false;
  switch (situation.problem) {
    case Problem::kNone:
      break;
    case Problem::kSilent:
      replaces = is_pending || is_serving || is_own;
      break;
    case Problem::kGoingAway:
      replaces = is_ready || is_own;
      break;
    case Problem::kImpaired:
      replaces = is_ready && situation.resuming;
      if (replaces || !is_ready || is_own) break;
      // If the store has just come back for all daemons, the current one is about to say so.
      probe->switch_at =
          now + std::min(DialTimeout(situation.time_left - situation.stop_time), situation.age);
      next_probe_ = now;
      return false;
  }
  if (!replaces && !is_pending) {
    DropProbe(stream);
    next_probe_ = next_probe_if_refused_;
  }
  return replaces;
}

bool DaemonSelector::OnProbeEnded(StreamId stream, const absl::Status& status,
                                  const Situation& situation) {
  Candidate* const probe = FindProbe(stream);
  if (probe == nullptr) return false;
  // An old daemon is alive, but cannot say whether it has its store. If it has none, the session
  // comes back, and must not go there again and again.
  probe->is_old = ReasonOf(status) == Reason::kInvalidField;
  if (probe->is_old && situation.problem != Problem::kNone &&
      (situation.problem != Problem::kImpaired || !std::exchange(tried_old_daemon_, true))) {
    return true;
  }
  DropProbe(stream);
  next_probe_ = next_probe_if_refused_;
  return false;
}

bool DaemonSelector::SwitchTo(StreamId stream) {
  Candidate successor = *FindProbe(stream);
  std::erase_if(probes_, [&](const Candidate& probe) { return probe.stream == stream; });
  EndSearch();
  effects_.emplace_back(DropStream{current()});
  if (!current_.opened) ++replaced_resumes_;
  const bool is_old = successor.is_old;
  current_ = is_old ? Connect(successor.turn) : std::move(successor);
  current_.is_old = is_old;
  next_turn_ = current_.turn + 1;
  return !is_old;
}

StreamId DaemonSelector::Tick(const Situation& situation, BootTime now) {
  dial_timeout_ = DialTimeout(situation.time_left);
  if (current() == 0) {
    if (next_dial_ <= now) current_ = Connect(next_turn_++);
    return 0;
  }
  if (situation.problem == Problem::kNone) {
    EndSearch();
    return 0;
  }
  if (std::exchange(searching_for_, situation.problem) != situation.problem) {
    probe_backoff_.Reset();
    next_probe_ = next_probe_if_refused_ = now;
  }
  const auto ready = std::ranges::min_element(probes_, {}, &Candidate::switch_at);
  if (ready != probes_.end() && !ready->switch_at.is_infinite()) {
    next_probe_ = next_probe_if_refused_ = ready->switch_at;
    return ready->switch_at <= now ? ready->stream : 0;
  }
  if (next_probe_ <= now) StartProbe(situation, now);
  return 0;
}

void DaemonSelector::StartProbe(const Situation& situation, BootTime now) {
  const auto is_too_slow = [&](const Candidate& probe) {
    return probe.responded.has_value() && now - *probe.responded > MaxStoreTime(situation);
  };
  const auto slow = std::ranges::find_if(probes_, is_too_slow);
  if (slow != probes_.end()) {
    DropProbe(slow->stream);
  } else if (probes_.size() == kMaxProbes) {
    DropProbe(probes_.front().stream);
  }
  probes_.push_back(Connect(next_turn_++));
  const absl::Duration pause = probe_backoff_.Next(
      MaxProbePause(situation.problem, situation.time_left - situation.stop_time));
  next_probe_if_refused_ = now + pause;
  next_probe_ = now + std::max(pause, dial_timeout_);
}

BootTime DaemonSelector::next_tick() const {
  if (current() == 0) return next_dial_;
  return searching_for_ == Problem::kNone ? BootTime::Infinite() : next_probe_;
}

DaemonSelector::Candidate* DaemonSelector::FindProbe(StreamId stream) {
  const auto it = std::ranges::find(probes_, stream, &Candidate::stream);
  return it == probes_.end() ? nullptr : &*it;
}

DaemonSelector::Candidate DaemonSelector::Connect(size_t turn) {
  const bool same_address = std::exchange(last_turn_, turn) == turn;
  effects_.emplace_back(ConnectStream{
      ++last_stream_, {.failures = dials_++, .same_address = same_address, .turn = turn}});
  return {.stream = last_stream_, .turn = turn};
}

void DaemonSelector::DropProbe(StreamId stream) {
  effects_.emplace_back(DropStream{stream});
  std::erase_if(probes_, [&](const Candidate& probe) { return probe.stream == stream; });
}

void DaemonSelector::EndSearch() {
  while (!probes_.empty()) DropProbe(probes_.front().stream);
  searching_for_ = Problem::kNone;
}

}  // namespace holdfast::client
