// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/supervisor.h"

#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/process/descendants.h"
#include "client/cli/process/terminal.h"
#include "client/lib/convert.h"

namespace holdfast::cli {
namespace {

// After KILL: how long to wait at least for processes that cannot be ended.
constexpr absl::Duration kGiveUpAfter = absl::Seconds(1);

absl::Duration ShortestLease(const std::vector<v1::Grant>& holds) {
  absl::Duration shortest = absl::InfiniteDuration();
  for (const v1::Grant& hold : holds) {
    shortest = std::min(shortest, client::FromMessage(hold.lease()));
  }
  return shortest;
}

}  // namespace

Supervisor::Supervisor(const Parts& parts, std::vector<v1::Grant> holds)
    : p_(parts),
      holds_(std::move(holds)),
      span_(StopSpan(ShortestLease(holds_), absl::Seconds(p_.session->opened().ttl().seconds()))) {}

const v1::Grant& Supervisor::Weakest() const {
  // A hold that is lost is valid until 0.
  return *std::min_element(holds_.begin(), holds_.end(), [&](const auto& a, const auto& b) {
    return p_.session->ValidUntil(a.hold_id()) < p_.session->ValidUntil(b.hold_id());
  });
}

Supervisor::Outcome Supervisor::RunOnce() {
  outcome_ = Outcome();
  ended_ = broken_off_ = none_left_ = stopping_ = term_sent_ = kill_sent_ = false;
  outcome_.had_terminal = has_terminal_ = OwnsTerminal();
  NoteValidity();  // before there is anything to guard
  p_.guard->Run(has_terminal_);
  const Guard::News begun = AwaitBeginning();
  if (begun.kind == Guard::News::Kind::kGone) {
    command_ = 0;  // it may run, or be over
    outcome_.started = true;
    OnGuardGone();
    if (has_terminal_) TakeTerminalBack();
    return outcome_;
  }
  if (begun.kind != Guard::News::Kind::kStarted) {
    outcome_.exit_code = p_.report->CannotRun(p_.options->command[0], begun.value);
    if (has_terminal_) TakeTerminalBack();
    return outcome_;
  }
  command_ = begun.value;
  outcome_.started = true;
  if (has_terminal_) LendTerminal(command_);

  for (;;) {
    MindHold(clock_.Now());
    TakeSignals();
    TakeNews();
    if (broken_off_) EndTheRest(clock_.Now());
    if (IsOver(clock_.Now())) break;
    Wait(NextWake());
  }
  p_.guard->SetDeadline(BootTime::Infinite());
  if (has_terminal_) TakeTerminalBack();
  return outcome_;
}

Guard::News Supervisor::AwaitBeginning() const {
  for (;;) {
    const Guard::News news = p_.guard->Await();
    const bool is_earlier =  // of the last run
        news.kind == Guard::News::Kind::kEnded || news.kind == Guard::News::Kind::kNoneLeft;
    if (!is_earlier) return news;
  }
}

void Supervisor::NoteValidity() {
  const BootTime until = p_.session->ValidUntil(Weakest().hold_id());
  if (until == BootTime()) return;  // lost in this moment: the next look finds it so
  valid_until_ = until;
  plan_ = PlanStop(valid_until_, span_);
  if (p_.options->on_lost != OnLost::kContinue) p_.guard->SetDeadline(plan_.kill_at);
}

void Supervisor::MindHold(BootTime now) {
  if (stopping_) return GoOnStopping(now);
  const std::optional<client::Loss> loss = p_.session->LossOf(Weakest().hold_id());
  if (loss.has_value()) {
    BeginToStop(now, PlanStopNow(now, valid_until_, span_), WhyLost(loss));
    return;
  }
  NoteValidity();
  if (now >= StopAt()) BeginToStop(now, plan_, WhyLost(loss));
}

void Supervisor::BeginToStop(BootTime now, const StopTimes& plan, const std::string& why) {
  outcome_.lost = true;
  if (p_.options->on_lost == OnLost::kContinue) {
    if (!said_lost_) {
      p_.report->Note("lost", absl::StrCat("lost the lock ", Weakest().key(), " (", why,
                                           "): the command continues without it"));
    }
    said_lost_ = true;
    return;
  }
  p_.report->Note("lost", absl::StrCat("lost the lock ", Weakest().key(), " (", why,
                                       "): stopping the command"));
  stopping_ = true;
  plan_ = plan;
  if (p_.options->on_lost == OnLost::kKill) plan_.kill_at = now;
  p_.guard->SetDeadline(plan_.kill_at);
  GoOnStopping(now);
}

void Supervisor::EndTheRest(BootTime now) {
  if (none_left_ || stopping_ || p_.options->on_lost == OnLost::kContinue) return;
  stopping_ = true;
  plan_ = PlanStopNow(now, valid_until_, span_);
  p_.guard->SetDeadline(plan_.kill_at);
  GoOnStopping(now);
}

void Supervisor::GoOnStopping(BootTime now) {
  if (now >= plan_.kill_at && !kill_sent_) {
    p_.guard->Kill(now);
    kill_sent_ = true;
  }
  if (!term_sent_ && !kill_sent_) {
    for (const int signal : {SIGTERM, SIGCONT}) {  // a stopped process hears TERM only then
      SignalGroup(signal);
      SignalDescendants(p_.guard->pid(), signal, command_);
    }
  }
  term_sent_ = true;
}

std::string Supervisor::WhyLost(const std::optional<client::Loss>& loss) const {
  if (!loss.has_value()) return "its lease or its --max-hold is about to end";
  if (!loss->message.empty()) return loss->message;
  return loss->told ? LossWords(loss->reason) : "it expired and was not renewed";
}

bool Supervisor::IsOver(BootTime now) const {
  if (!ended_) return false;
  if (!stopping_ || none_left_) return true;
  return kill_sent_ && now >= GiveUpAt();
}

BootTime Supervisor::NextWake() const {
  if (stopping_) return kill_sent_ ? GiveUpAt() : plan_.kill_at;
  if (said_lost_) return BootTime::Infinite();
  return StopAt();
}

BootTime Supervisor::GiveUpAt() const {
  return std::max(valid_until_, plan_.kill_at + kGiveUpAfter);
}

BootTime Supervisor::StopAt() const {
  // Also where nothing but KILL follows: who looked at kill_at only would find that the guard,
  // which has not heard of the renewals since, is quicker.
  return p_.options->on_lost == OnLost::kContinue ? valid_until_ : plan_.term_at;
}

void Supervisor::Wait(BootTime until) {
  p_.wake->Arm(until);
  pollfd fds[] = {{.fd = p_.signals->fd(), .events = POLLIN, .revents = 0},
                  {.fd = p_.wake->timer_fd(), .events = POLLIN, .revents = 0},
                  {.fd = p_.wake->wake_fd(), .events = POLLIN, .revents = 0},
                  {.fd = p_.guard->fd(), .events = POLLIN, .revents = 0}};
  poll(fds, 4, -1);
  p_.wake->Drain();
}

}  // namespace holdfast::cli
