// SPDX-License-Identifier: Apache-2.0
#include "src/store/reconnector.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr absl::Duration kFirstReconnectPause = absl::Milliseconds(50);
constexpr absl::Duration kCheckInterval = absl::Milliseconds(250);
// etcd elects a new leader in about this time.
constexpr absl::Duration kOverdueAfter = absl::Milliseconds(1'500);
constexpr absl::Duration kPromptAnswer = absl::Seconds(1);
constexpr absl::Duration kLongestProbeInterval = absl::Seconds(2);
// A response may be unread because this process was paused, or may come with the probe's answer
// when a stalled server continues.
constexpr absl::Duration kLastLook = absl::Milliseconds(100);
constexpr int64_t kPatienceFactor = 4;
constexpr int64_t kMaxPatience = 16;

}  // namespace

absl::Duration ResponseTimeout(absl::Duration max_lease) {
  return std::clamp(max_lease / 5 + absl::Seconds(1), absl::Seconds(3), absl::Minutes(1));
}

Reconnector::Reconnector(Options options, const MakeAlarm& make_alarm, const Clock& clock,
                         Link* link)
    : options_(std::move(options)),
      clock_(clock),
      link_(*link),
      alarm_(make_alarm([this] { OnAlarm(); })) {}

void Reconnector::Start(size_t turn) {
  turn_ = turn;
  state_ = State::kPausing;
  alarm_->Set(absl::ZeroDuration());
}

void Reconnector::Stop() {
  state_ = State::kStopped;
  wait_ = {};
  alarm_->Set(absl::ZeroDuration());  // so that it does not keep the loop running
}

void Reconnector::Healthy() {
  if (state_ != State::kAttempting) return;
  state_ = State::kHealthy;
  attempts_ = 0;
  patience_ = 1;
}

void Reconnector::Ended() {
  if (state_ == State::kStopped) return;
  if (wait_.probe_answered) {
    patience_ = 1;
  } else if (state_ == State::kAttempting && clock_.Now() - attempted_at_ > kOverdueAfter) {
    patience_ = std::min(patience_ * kPatienceFactor, kMaxPatience);
  }
  turn_ += wait_.probe_answered ? wait_.probes : 1;
  const size_t rounds = wait_.probe_answered ? 0 : attempts_ / options_.servers;
  const absl::Duration pause =
      std::min(kFirstReconnectPause * (1 << std::min<size_t>(rounds, 10)), options_.max_pause);
  state_ = State::kPausing;
  checking_ = false;
  wait_ = {};
  // The jitter keeps daemons from returning in step.
  alarm_->Set(pause * (0.5 + static_cast<double>(options_.random() % 1000) / 2000));
}

bool Reconnector::overdue() const {
  const std::optional<BootTime> since = link_.WaitingSince();
  return since.has_value() && clock_.Now() - *since >= kOverdueAfter;
}

void Reconnector::StartChecking() {
  if (state_ == State::kStopped || state_ == State::kPausing) return;
  checking_ = true;
  alarm_->Set(kCheckInterval);
}

void Reconnector::OnAlarm() {
  if (state_ == State::kStopped) return;
  if (state_ != State::kPausing) return Check();
  state_ = State::kAttempting;
  attempted_at_ = clock_.Now();
  ++attempts_;
  StartChecking();
  link_.Connect(turn_);
}

void Reconnector::Check() {
  const std::optional<BootTime> since = link_.WaitingSince();
  if (since != wait_.since) wait_ = {.since = since};
  checking_ = since.has_value() || state_ == State::kAttempting;
  if (checking_) alarm_->Set(kCheckInterval);
  if (!since.has_value()) return;
  const BootTime now = clock_.Now();
  const absl::Duration waited = now - *since;
  if (wait_.last_look) {
    link_.GiveUp(wait_.probe_answered ? kOverdueAfter : timeout());
    if (!wait_.since.has_value() || wait_.probe_answered) return;
  } else if (waited > timeout()) {
    wait_.last_look = true;
    return alarm_->Set(kLastLook);
  }
  if (waited < kOverdueAfter || now < next_probe_) return;
  next_probe_ = now + std::clamp(waited / 2, kPromptAnswer, kLongestProbeInterval);
  wait_.probe = nullptr;
  wait_.probe = link_.Probe(turn_ + ++wait_.probes, [this, now] {
    if (clock_.Now() - now > kPromptAnswer) return;
    wait_.probe_answered = wait_.last_look = true;
    alarm_->Set(kLastLook);
  });
}

}  // namespace holdfast
