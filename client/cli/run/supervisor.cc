// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/supervisor.h"

#include <poll.h>

#include <sys/wait.h>
#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/exit_codes.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"

namespace holdfast::cli {
namespace {

// After KILL: how long to wait at least for processes that cannot be ended.
constexpr absl::Duration kGiveUpAfter = absl::Seconds(1);
// Lets a `tee` write its last lines, and a daemon detach, before leftover processes get TERM.
constexpr absl::Duration kSettleTime = absl::Seconds(1);
constexpr absl::Duration kScanInterval = absl::Milliseconds(100);

absl::Duration ShortestLease(const std::vector<v1::Grant>& holds) {
  absl::Duration shortest = absl::InfiniteDuration();
  for (const v1::Grant& hold : holds) {
    shortest = std::min(shortest, client::FromMessage(hold.lease()));
  }
  return shortest;
}

}  // namespace

Supervisor::Supervisor(const Parts& parts, std::vector<v1::Grant> holds, Guard* guard,
                       bool is_last_attempt)
    : p_(parts),
      holds_(std::move(holds)),
      span_(StopSpan(ShortestLease(holds_), absl::Seconds(p_.session->opened().ttl().seconds()))),
      is_last_attempt_(is_last_attempt),
      guard_(*guard),
      job_(guard) {}

const v1::Grant& Supervisor::Weakest() const {
  // A hold that is lost is valid until 0.
  return *std::min_element(holds_.begin(), holds_.end(), [&](const auto& a, const auto& b) {
    return p_.session->ValidUntil(a.hold_id()) < p_.session->ValidUntil(b.hold_id());
  });
}

Supervisor::Outcome Supervisor::Run() {
  if (guard_.command() == 0) return Finish();
  StartCommand();
  for (;;) {
    // Its news comes first, so that the loss or signal that ended the command is seen with it.
    guard_.Update();
    const BootTime now = clock_.Now();
    MindHold(now);
    TakeSignals(now);
    if (guard_.none_left()) return Finish();
    if (stopping_ ? guard_.status().has_value() && now >= GiveUpAt() : WindDown(now))
      return Finish();
    Wait(NextWake(now));
  }
}

void Supervisor::StartCommand() {
  MindHold(clock_.Now());
  // These may be older than the command's process. If it has them too, the kernel merges the two.
  while (const std::optional<ReceivedSignal> signal = p_.signals->Take()) {
    NoteSignal(*signal, clock_.Now());
    kill(guard_.command(), signal->number);
  }
  guard_.OpenGate(!stopping_);
}

void Supervisor::NoteSignal(const ReceivedSignal& signal, BootTime now) {
  if (signal.ignored || signal.number == SIGUSR1 || signal.number == SIGUSR2) return;
  outcome_.interrupted = true;
  had_ctrl_c_ |= signal.number == SIGINT && signal.from_terminal;
  if (signal.number == SIGTERM || signal.number == SIGINT) {
    asked_to_stop_at_ = std::min(asked_to_stop_at_, now);
  }
}

void Supervisor::TakeSignals(BootTime now) {
  while (const std::optional<ReceivedSignal> signal = p_.signals->Take()) {
    NoteSignal(*signal, now);
    p_.witness->Ask(*signal, now);
  }
  while (const std::optional<Witness::Verdict> verdict = p_.witness->Take()) job_.Forward(*verdict);
}

bool Supervisor::WindDown(BootTime now) {
  const std::optional<int> status = guard_.status();
  const bool overdue = now >= asked_to_stop_at_ + p_.options->kill_after;
  if (!status.has_value() && !overdue) return false;
  const bool ended_by_itself = status.has_value() && !outcome_.interrupted && WIFEXITED(*status);
  if (ended_by_itself && WEXITSTATUS(*status) == 0) return true;
  // A failure may be a trap's response to a signal that went to the command alone. The next attempt
  // has another guard, which would not find this one's daemons.
  const bool spares_daemons = ended_by_itself && is_last_attempt_;
  const std::vector<Process> left = job_.Processes(!spares_daemons);
  if (status.has_value()) ended_at_ = std::min(ended_at_, now);
  // One scan can miss a process whose parent is just exiting.
  if (left.empty()) return spares_daemons && job_.Processes(false).empty();
  if (overdue) {
    if (!std::exchange(said_killing_, true)) {
      p_.report->Note("killing", "the job did not stop within --kill-after; killing it");
      ReportUnkillable();
    }
    job_.Signal(left, SIGKILL);
  } else if (now >= ended_at_ + kSettleTime && !p_.witness->has_questions()) {
    if (!std::exchange(said_waiting_, true)) {
      p_.report->Progress(
          "waiting",
          absl::StrCat(
              "the command has ended; keeping the lock until its remaining processes stop (pid ",
              left.front().pid, left.size() > 1 ? " and others)" : ")"));
    }
    asked_to_stop_at_ = std::min(asked_to_stop_at_, now);
    job_.AskToStop(left);
  }
  return false;
}

Supervisor::Outcome Supervisor::Finish() {
  guard_.SetDeadline(BootTime::Infinite());
  const int status = guard_.status().value_or(0);
  outcome_.started = guard_.exec_error() == 0;
  outcome_.exit_code = outcome_.started
                           ? ExitCodeOf(status)
                           : p_.report->CannotRun(p_.options->command[0], guard_.exec_error());
  // A shell reports a death by INT as 130, so any other exit code must be passed on as it is.
  outcome_.by_ctrl_c =
      outcome_.exit_code == kExitSignalBase + SIGINT && (WIFSIGNALED(status) || had_ctrl_c_);
  outcome_.interrupted |= outcome_.by_ctrl_c || guard_.was_killed();
  return outcome_;
}

void Supervisor::NoteValidity() {
  const BootTime until = p_.session->ValidUntil(Weakest().hold_id());
  if (until == BootTime()) return;  // lost in this moment: the next look finds it so
  valid_until_ = until;
  plan_ = PlanStop(valid_until_, span_);
  if (p_.options->on_lost != OnLost::kContinue) guard_.SetDeadline(plan_.kill_at);
}

void Supervisor::MindHold(BootTime now) {
  if (stopping_) return KillIfDue(now);
  if (outcome_.lost) return;
  if (p_.session->LossOf(Weakest().hold_id()).has_value()) {
    BeginToStop(now, PlanStopNow(now, valid_until_, span_),
                WhyLost(*p_.session, Weakest().hold_id()));
    return;
  }
  // A renewal that this process learns of only now has come too late for the job.
  if (guard_.reached_deadline()) {
    return BeginToStop(now, plan_, "holdfast was stopped or stalled for too long");
  }
  NoteValidity();
  if (now >= StopAt()) BeginToStop(now, plan_, WhyLost(*p_.session, Weakest().hold_id()));
}

void Supervisor::BeginToStop(BootTime now, const StopTimes& plan, const std::string& why) {
  outcome_.lost = true;
  stopping_ = p_.options->on_lost != OnLost::kContinue;
  p_.report->Note(
      "lost",
      absl::StrCat("lost the lock ", Weakest().key(), " (", why,
                   "): ", stopping_ ? "stopping the command" : "the command continues without it"));
  if (!stopping_) return;
  plan_ = plan;
  plan_.kill_at =
      std::min(plan_.kill_at, std::min(asked_to_stop_at_, now) + p_.options->kill_after);
  if (p_.options->on_lost == OnLost::kKill) plan_.kill_at = now;
  guard_.SetDeadline(plan_.kill_at);
  KillIfDue(now);
  if (!kill_sent_) job_.Signal(job_.Processes(), SIGTERM);
}

void Supervisor::KillIfDue(BootTime now) {
  if (now < plan_.kill_at || std::exchange(kill_sent_, true)) return;
  guard_.Kill(now);
  ReportUnkillable();
}

void Supervisor::ReportUnkillable() const {
  for (const Process& process : job_.Processes()) {
    if (kill(process.pid, 0) == 0 || errno != EPERM) continue;
    p_.report->Note("not_killed", absl::StrCat("not permitted to kill pid ", process.pid,
                                               ", so a part of the job is still running"));
    return;
  }
}

BootTime Supervisor::NextWake(BootTime now) const {
  const BootTime soon = now + kScanInterval;
  if (stopping_) return kill_sent_ ? soon : plan_.kill_at;
  const BootTime scan = guard_.status().has_value()
                            ? soon
                            : std::max(soon, asked_to_stop_at_ + p_.options->kill_after);
  return outcome_.lost ? scan : std::min(scan, StopAt());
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
  pollfd fds[] = {{.fd = p_.signals->suspend_fd(), .events = POLLIN, .revents = 0},
                  {.fd = p_.witness->fd(), .events = POLLIN, .revents = 0},
                  {.fd = p_.signals->fd(), .events = POLLIN, .revents = 0},
                  {.fd = p_.wake->timer_fd(), .events = POLLIN, .revents = 0},
                  {.fd = p_.wake->wake_fd(), .events = POLLIN, .revents = 0},
                  {.fd = guard_.fd(), .events = POLLIN, .revents = 0}};
  poll(fds, std::size(fds), -1);
  p_.wake->Drain();
  if (fds[0].revents == 0) return;
  MindHold(clock_.Now());  // the guard gets the latest deadline
  if (!outcome_.lost) {
    const absl::Duration left = absl::Floor(StopAt() - clock_.Now(), absl::Milliseconds(100));
    p_.report->Progress(
        "stopped", absl::StrCat("stopped; the lock is lost unless the command is continued within ",
                                DurationText(left)));
    p_.report->Flush(absl::Seconds(1));
  }
  Signals::Suspend();
}

}  // namespace holdfast::cli
