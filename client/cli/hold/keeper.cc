// SPDX-License-Identifier: Apache-2.0
#include "client/cli/hold/keeper.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <thread>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "client/cli/process/descendants.h"
#include "client/cli/run/release_locks.h"
#include "client/cli/run/stop_plan.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "client/lib/stop.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using LockKind = LockStatus::Kind;

// For a `release` that cannot reach the socket, such as that of 0.3.0.
constexpr absl::Duration kStateFileInterval = absl::Milliseconds(250);
constexpr absl::Duration kKillInterval = absl::Milliseconds(20);
// Enough for the session to leave a daemon that is frozen, or whose store is silent.
constexpr absl::Duration kCheckRetryTime = absl::Seconds(11);
constexpr absl::Duration kCheckRetryInterval = absl::Milliseconds(100);
constexpr int kMaxChecks = 64;

// A script that is process 1 adopts the background processes and helpers of all its locks. Killing
// those would free its other locks while it still works.
std::vector<Process> WorkBelow(pid_t root) {
  std::vector<Process> processes = ListDescendants(root);
  std::set<pid_t> spared = {getpid()};
  for (const Process& process : processes) {
    if (Descriptor::IsAnchor(process.pid)) spared.insert({process.pid, process.parent});
  }
  std::erase_if(processes, [&](const Process& process) { return spared.contains(process.pid); });
  return processes;
}

class Keeper {
 public:
  explicit Keeper(KeeperParts parts) : p_(std::move(parts)), session_(*p_.session) {}

  void Run() {
    if (p_.descriptor != nullptr) p_.descriptor->Watch(p_.wake);
    for (;;) {
      // Accepted first: a `release` has written its request before it connects.
      auto caller = AcceptCaller();
      if (IsReleaseDue()) return Release(caller);
      if (caller.ok()) StartCheck(*std::move(caller));
      RecordLosses();
      const BootTime next = std::min(StopJob(), clock_.Now() + kStateFileInterval);
      if (!stops_job() && std::ranges::all_of(p_.grants, [&](const v1::Grant& grant) {
            return recorded_.contains(grant.key()) && session_.IsExpired(grant.hold_id());
          })) {
        return;
      }
      Wait(next);
    }
  }

 private:
  bool stops_job() const {
    return p_.descriptor != nullptr && p_.options->on_lost != OnLost::kContinue;
  }

  bool IsReleaseDue() const {
    return (p_.file != nullptr && p_.file->IsStopRequested()) ||
           (p_.descriptor != nullptr && p_.descriptor->closed() &&
            std::ranges::none_of(stopped_, IsRunning));
  }

  absl::StatusOr<KeeperSocket> AcceptCaller() const {
    return p_.listener != nullptr ? p_.listener->Accept() : absl::UnavailableError("no socket");
  }

  void Wait(BootTime until) const {
    p_.wake->Arm(until);
    pollfd fds[] = {
        {.fd = p_.wake->timer_fd(), .events = POLLIN, .revents = 0},
        {.fd = p_.wake->wake_fd(), .events = POLLIN, .revents = 0},
        {.fd = p_.listener != nullptr ? p_.listener->fd() : -1, .events = POLLIN, .revents = 0}};
    poll(fds, std::size(fds), -1);
    p_.wake->Drain();
  }

  void Record(const LockStatus& status) const {
    if (p_.file != nullptr) p_.file->Record(status).IgnoreError();
  }

  void RecordLosses() {
    for (const v1::Grant& grant : p_.grants) {
      // A session that has expired no longer knows whether it had a daemon.
      std::string& why = causes_[grant.key()];
      const std::string latest = WhyLost(session_, grant.hold_id());
      const std::optional<client::Loss> loss = session_.LossOf(grant.hold_id());
      if (!loss.has_value() || loss->told || loss->at_max_hold || !loss->message.empty() ||
          why.empty())
        why = latest;
      if (!loss.has_value() || !recorded_.insert(grant.key()).second) continue;
      Record({grant.key(), LockKind::kLost, why});
      if (!stops_job()) TellJob(grant, "the script continues without it");
    }
  }

  // On the job's standard error. To keep that open would block a reader who waits for its end.
  void TellJob(const v1::Grant& grant, absl::string_view action) const {
    if (p_.descriptor == nullptr) return;
    const std::string line = absl::StrCat("holdfast: lost the lock ", grant.key(), " (",
                                          WhyLost(session_, grant.hold_id()), "): ", action, "\n");
    if (write(p_.error_file, line.data(), line.size()) > 0) return;
    for (const pid_t pid : p_.descriptor->Holders()) {
      const int errors = open(absl::StrCat("/proc/", pid, "/fd/2").c_str(),
                              O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
      const bool told = write(errors, line.data(), line.size()) > 0;
      close(errors);
      if (told) return;
    }
  }

  // As `run` does: TERM, and KILL before the validity ends. Returns when to look again.
  BootTime StopJob() {
    if (!stops_job()) return BootTime::Infinite();
    const BootTime now = clock_.Now();
    if (!kill_at_.has_value()) {
      const v1::Grant& weakest = *std::ranges::min_element(
          p_.grants, {},
          [&](const v1::Grant& grant) { return session_.ValidUntil(grant.hold_id()); });
      const BootTime until = session_.ValidUntil(weakest.hold_id());
      if (until != BootTime()) valid_until_ = until;
      const absl::Duration span = StopSpan(client::FromMessage(weakest.lease()),
                                           client::FromMessage(session_.opened().ttl()));
      const BootTime term_at = PlanStop(until, span).term_at;
      if (until != BootTime() && now < term_at) return term_at;
      const bool at_once = p_.options->on_lost == OnLost::kKill;
      kill_at_ = at_once ? now : PlanStopNow(now, valid_until_, span).kill_at;
      TellJob(weakest, "stopping the script");
      if (!at_once) SignalJob(SIGTERM);
    }
    if (now < *kill_at_) return std::min(*kill_at_, now + kKillInterval);
    // Again while some are left, because one may have started another meanwhile.
    return SignalJob(SIGKILL) ? now + kKillInterval : BootTime::Infinite();
  }

  // Returns whether a process was left. Descendants count too: many programs close the descriptors
  // of the commands that they start.
  bool SignalJob(int signal) {
    std::erase_if(stopped_, std::not_fn(IsRunning));
    std::set<pid_t> job;
    for (const ProcessId& process : stopped_) job.insert(process.first);
    for (const pid_t pid : p_.descriptor->Holders()) job.insert(pid);
    for (const pid_t root : std::set(job)) {
      for (const Process& process : WorkBelow(root)) {
        job.insert(process.pid);
        stopped_.emplace(process.pid, process.started);
      }
    }
    return std::ranges::count_if(job, [&](pid_t pid) { return kill(pid, signal) == 0; }) > 0;
  }

  // On a thread of its own, because the daemon may be slow.
  void StartCheck(KeeperSocket caller) {
    if (checks_ >= kMaxChecks) return;
    ++checks_;
    std::thread([this, caller = std::move(caller)] {
      for (const v1::Grant& grant : p_.grants) {
        const LockStatus status = Check(grant);
        if (!caller.Send(ToLine(status)) || status.kind != LockKind::kHeld) break;
      }
      --checks_;
    }).detach();
  }

  LockStatus Check(const v1::Grant& grant) const {
    const BootTime limit = clock_.Now() + kCheckRetryTime;
    for (;; client::Pause(kCheckRetryInterval, {})) {
      const auto renewed = session_.Renew(grant.hold_id());
      if (!session_.IsHeld(grant.hold_id())) {
        return {grant.key(), LockKind::kLost, WhyLost(session_, grant.hold_id())};
      }
      if (renewed.ok()) {
        return {grant.key(), LockKind::kHeld, "",
                client::FromMessage(renewed->max_hold_remaining())};
      }
      // The loss event, which names the cause, can follow the response.
      if (clock_.Now() < limit) continue;
      return {grant.key(),
              client::HoldIsGone(renewed.status()) ? LockKind::kLost : LockKind::kUnknown,
              Explain(renewed.status(), *p_.global)};
    }
  }

  // Nobody else has had a force-released key while the daemon still keeps it for this holder.
  bool IsOnlyForceReleased(const v1::Grant& grant) const {
    const std::optional<client::Loss> loss = session_.LossOf(grant.hold_id());
    return loss.has_value() && loss->reason == v1::LOSS_REASON_FORCED &&
           !session_.IsExpired(grant.hold_id()) &&
           absl::StrContains(session_.Renew(grant.hold_id()).status().message(), "(FORCED");
  }

  void Release(const absl::StatusOr<KeeperSocket>& first_caller) {
    RecordLosses();
    std::vector<bool> has_lasted;
    has_lasted.reserve(p_.grants.size());
    for (const v1::Grant& grant : p_.grants) has_lasted.push_back(IsOnlyForceReleased(grant));
    const LockRelease release(session_, p_.grants);
    release.Await();
    session_.Close();
    if (p_.descriptor != nullptr) p_.descriptor->StopAnchor();
    bool is_final = true;
    for (size_t i = 0; i < p_.grants.size(); ++i) {
      const std::string& key = p_.grants[i].key();
      const absl::Status failure = release.WhyNotReleased(i);
      if (has_lasted[i] || failure.ok()) {
        Record({key, LockKind::kReleased});
      } else if (!release.WasLost(i)) {
        is_final = false;
        Record({key, LockKind::kUnknown, std::string(failure.message())});
      } else if (!recorded_.contains(key)) {
        Record({key, LockKind::kLost, std::string(failure.message())});
      }
    }
    if (p_.file == nullptr || !is_final) return;
    // Removed here, under its lock, so that the next `hold` cannot empty it before `release` has
    // read it. It stays for a `release` that has yet to come.
    if (HasCaller(first_caller)) p_.file->Remove();
  }

  // Whether this one or a later one is still connected.
  bool HasCaller(const absl::StatusOr<KeeperSocket>& first) const {
    if (first.ok() && first->Send("\n")) return true;
    for (;;) {
      const auto next = AcceptCaller();
      if (!next.ok() || next->Send("\n")) return next.ok();
    }
  }

  const KeeperParts p_;
  client::Session& session_;
  const MachineClock clock_;
  std::set<std::string> recorded_;             // the keys whose loss is
  BootTime valid_until_;                       // as last known while all were held
  std::map<std::string, std::string> causes_;  // by key: why it would be lost now
  std::optional<BootTime> kill_at_;
  std::set<ProcessId> stopped_;  // have been signalled, and keep the lock from being freed
  std::atomic<int> checks_ = 0;
};

}  // namespace

void KeepLocks(KeeperParts parts) {
  Keeper keeper(std::move(parts));
  keeper.Run();
  _exit(kExitOk);  // destroying the session would release, and threads still use it
}

}  // namespace holdfast::cli
