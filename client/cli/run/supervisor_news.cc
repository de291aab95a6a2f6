// SPDX-License-Identifier: Apache-2.0
//
// What a supervisor hears: signals, and how its command is.
#include <signal.h>
#include <sys/wait.h>

#include <cerrno>

#include "absl/strings/str_cat.h"
#include "client/cli/process/child.h"
#include "client/cli/process/descendants.h"
#include "client/cli/process/terminal.h"
#include "client/cli/run/supervisor.h"
#include "src/base/durations.h"

namespace holdfast::cli {
namespace {

// How long the processes that a killed guard left behind may take to end.
constexpr absl::Duration kEventTimeout = absl::Seconds(1);

}  // namespace

void Supervisor::SignalGroup(int signal) const { kill(-command_, signal); }

void Supervisor::TakeSignals() {
  while (const std::optional<int> signal = p_.signals->Take()) {
    switch (*signal) {
      case SIGCHLD:
        break;  // the guard's, who has told it
      case SIGCONT:
        OnContinued();
        break;
      case SIGUSR1:
      case SIGUSR2:
        kill(command_, *signal);
        break;
      default:
        outcome_.interrupted = true;
        SignalGroup(*signal);
        SignalGroup(SIGCONT);  // a stopped process hears it only then
    }
  }
}

// By fg, by bg, or by whoever stopped it.
void Supervisor::OnContinued() {
  if (!TerminalBelongsTo(command_)) has_terminal_ = OwnsTerminal();
  outcome_.had_terminal |= has_terminal_;
  if (has_terminal_) LendTerminal(command_);
  SignalGroup(SIGCONT);
}

void Supervisor::TakeNews() {
  while (const std::optional<Guard::News> news = p_.guard->Take()) {
    switch (news->kind) {
      case Guard::News::Kind::kStarted:
      case Guard::News::Kind::kCannotRun:
        break;
      case Guard::News::Kind::kStopped:
        OnStopped();
        break;
      case Guard::News::Kind::kEnded:
        ended_ = true;
        outcome_.exit_code = ExitCodeOf(news->value);
        broken_off_ = WIFSIGNALED(news->value);
        outcome_.by_ctrl_c = broken_off_ && WTERMSIG(news->value) == SIGINT;
        outcome_.interrupted |= outcome_.by_ctrl_c;
        break;
      case Guard::News::Kind::kNoneLeft:
        none_left_ = true;
        break;
      case Guard::News::Kind::kGone:
        return OnGuardGone();
    }
  }
}

// Stops as well, so that the shell goes on. Whether the lock survived is looked at first when this
// process continues; until then the guard does.
void Supervisor::OnStopped() {
  if (!outcome_.had_terminal) return;
  if (has_terminal_) TakeTerminalBack();
  p_.report->Note("stopped",
                  absl::StrCat("stopped; the lock is lost unless the command is continued within ",
                               DurationText(valid_until_ - clock_.Now())));
  raise(SIGSTOP);
}

// Whatever it guarded became this process's.
void Supervisor::OnGuardGone() {
  Watched command{.pid = command_, .status = SIGKILL};
  if (p_.options->on_lost == OnLost::kContinue && command_ != 0) {
    while (!command.ended && waitpid(command_, &command.status, 0) < 0 && errno == EINTR) {
    }
  } else {
    EndDescendants(clock_.Now() + kEventTimeout, clock_, command);
  }
  if (!ended_) outcome_.exit_code = ExitCodeOf(command.status);
  outcome_.interrupted = ended_ = none_left_ = true;
}

}  // namespace holdfast::cli
