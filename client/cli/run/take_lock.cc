// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/take_lock.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdlib>
#include <mutex>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/report.h"
#include "client/cli/common/trace_context.h"
#include "client/cli/process/background_task.h"
#include "client/cli/process/connection_keeper.h"
#include "client/cli/run/stop_plan.h"
#include "client/cli/run/take_nested.h"
#include "client/cli/run/take_slot.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "src/base/durations.h"
#include "src/base/features.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using client::Session;
using client::ToMessage;
using client::UnaryCalls;

// How long a daemon may take for an answer.
constexpr absl::Duration kPatience = absl::Seconds(5);

// Of the command's words only the program: its arguments may be secrets, and notes are for
// everybody.
std::string DefaultNote(const std::string& path) {
  char host[HOST_NAME_MAX + 1] = "";
  gethostname(host, sizeof host - 1);
  const passwd* const user = getpwuid(geteuid());
  const std::string program = path.substr(path.rfind('/') + 1);
  const std::string note =
      absl::StrCat(user != nullptr ? user->pw_name : absl::StrCat(geteuid()).c_str(), "@", host,
                   " pid ", getpid(), " ", program);
  return IsUtf8(note) ? note.substr(0, limits::kMaxNoteBytes) : absl::StrCat("pid ", getpid());
}

v1::AcquireRequest RequestFor(const GlobalOptions& global, const LockOptions& options,
                              const Holder& holder) {
  v1::AcquireRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_owner(client::NewCommandId());
  SetMode(options.mode, request);
  request.set_note(options.note.value_or(DefaultNote(holder.program)));
  request.set_traceparent(TraceparentFromEnvironment());
  if (options.lease.has_value()) *request.mutable_lease() = ToMessage(*options.lease);
  *request.mutable_max_hold() = ToMessage(options.max_hold);
  *request.mutable_min_hold() = ToMessage(options.at_least);
  return request;
}

// For another so long, in a number that can be read.
std::string Another(absl::Duration time) {
  if (time < absl::Milliseconds(100)) return "for less than 100ms";
  return absl::StrCat("for another ", DurationText(absl::Floor(time, absl::Milliseconds(100))));
}

void Tell(const Report& report, const client::SessionEvent& event) {
  using Kind = client::SessionEvent::Kind;
  if (event.kind == Kind::kDraining) {
    report.Progress("draining",
                    event.hold_id.empty()
                        ? "the daemon is shutting down"
                        : absl::StrCat("the daemon is shutting down; the lock will be lost in ",
                                       DurationText(event.limit)));
  } else if (event.kind == Kind::kAway && event.hold_id.empty() && !event.is_waiting) {
    report.Progress("away", "disconnected from the daemon; reconnecting");
  } else if (event.kind == Kind::kAway) {
    const char* const what =
        event.hold_id.empty() ? "the position in the wait queue is kept " : "the lock stays valid ";
    report.Progress("away", absl::StrCat("disconnected from the daemon: ", what,
                                         Another(event.limit), "; reconnecting"));
  } else if (event.kind == Kind::kBack) {
    report.Progress("back", "reconnected to a daemon");
  }
}

// How long either side may be silent. It is also how long a killed run keeps its lock, if the
// daemon has no proof of its end.
absl::Duration TtlFor(const LockOptions& options, const Holder& holder) {
  if (options.reconnect_grace > absl::ZeroDuration()) return limits::kDefaultTtl;
  return std::clamp(options.lease.value_or(limits::kDefaultLease),
                    holder.works_elsewhere ? limits::kMinTtl : limits::kDefaultTtl,
                    limits::kMaxTtl);
}

client::SessionOptions SessionOptionsFor(const client::Dialer& dialer, size_t turn,
                                         const LockOptions& options, const Holder& holder,
                                         const Report& report, client::BootTimer* wake) {
  client::SessionOptions session;
  session.client_name = holder.client_name;
  dialer.Route(turn, session);
  session.ttl = TtlFor(options, holder);
  // Of a 30 s lease, 20 s remain before a renewal. Stopping the command takes 5 s, so a 12 s outage
  // fits only if the last pong is recent.
  session.max_ping_interval = std::max(session.ttl / 30, absl::Seconds(1));
  session.stop_time = StopSpan(options.lease.value_or(limits::kDefaultLease), session.ttl);
  session.patience = kPatience;
  session.reconnect_grace = options.reconnect_grace.value_or(absl::ZeroDuration());
  session.release_on_disconnect =
      options.release_on_disconnect || options.reconnect_grace == absl::ZeroDuration();
  // Without its address a connection is never direct, and proves nothing about this process.
  const bool direct = !holder.works_elsewhere || holder.releases_at_exit;
  if (!direct) session.address.clear();
  session.release_at_exit = holder.releases_at_exit;
  const auto keeper = std::make_shared<ConnectionKeeper>();
  session.reconnect = [dial = std::move(session.reconnect), keeper,
                       direct](const client::ResumeAttempt& attempt) {
    auto dialed = dial(attempt);
    if (dialed.ok() && !direct) dialed->address.clear();
    if (!dialed.ok() || !direct) return dialed;
    // A local connection is kept before the session moves to it, and a slower one at kBack. During
    // a probe, so is the connection that the session still uses.
    client::AwaitConnection(*dialed->channel, absl::Milliseconds(250));
    keeper->KeepCurrent();
    return dialed;
  };
  session.on_event = [wake, keeper, report, direct](const client::SessionEvent& event) {
    if (direct && event.kind == client::SessionEvent::Kind::kBack) keeper->KeepCurrent();
    Tell(report, event);
    wake->Wake();
  };
  return session;
}

// cron mails whatever a job prints, so a wait is reported only where somebody reads along.
bool HasAudience() {
  const char* const variable = std::getenv("CI");
  const absl::string_view ci = variable == nullptr ? "" : variable;
  return isatty(STDERR_FILENO) == 1 || (!ci.empty() && ci != "false" && ci != "0");
}

// Where no daemon was seen yet: it may have gone just then, but whoever listens may also be none.
constexpr int kMostBroken = 3;

// Acquires in a new session at one daemon after another, until one can serve it.
class LockTaker {
 public:
  LockTaker(const GlobalOptions& global, const LockOptions& options, const Holder& holder,
            const Report& report, client::BootTimer* wake, client::DialOptions dial_options)
      : global_(global),
        options_(options),
        holder_(holder),
        report_(report),
        wake_(wake),
        dialer_(std::move(dial_options)) {}

  absl::StatusOr<Taken> Run() {
    const auto policy = [&](const absl::Status& failure) {
      return WaitsOut(failure) ? options_.wait : absl::ZeroDuration();
    };
    absl::Status status = dialer_.Retry([&] { return TryNextDaemon(); }, policy);
    if (!status.ok()) return status;
    return std::move(taken_);
  }

  // Any thread. It keeps the mutex, so that no new session can enter the wait queue meanwhile.
  [[noreturn]] void CloseAndDie(int signal) {
    const std::lock_guard lock(mutex_);
    if (session_ != nullptr) session_->Close();
    DieOf(signal);
  }

  // After Run.
  std::unique_ptr<Session> TakeSession() { return std::move(session_); }

 private:
  absl::Status TryNextDaemon() {
    const size_t turn = turn_++;
    had_session_ = false;
    const auto channel = dialer_.Dial(turn);
    if (!channel.ok()) return channel.status();
    auto session_options = SessionOptionsFor(dialer_, turn, options_, holder_, report_, wake_);
    auto opened = Session::Open(*channel, session_options);
    // A daemon before 0.3.0 releases at the end of the stream, unless there is a grace.
    if (opened.ok() && holder_.works_elsewhere &&
        !absl::c_linear_search((*opened)->opened().features(), kResumeFeature)) {
      session_options.reconnect_grace = session_options.ttl;
      opened = Session::Open(*channel, std::move(session_options));
    }
    if (!opened.ok()) return opened.status();
    had_session_ = true;
    dialer_.NoteConnected();
    {
      const std::lock_guard lock(mutex_);
      session_.swap(*opened);
    }
    UnaryCalls calls(dialer_, {}, turn);
    auto taken = Acquire(calls);
    if (taken.ok()) {
      taken_ = *std::move(taken);
      return absl::OkStatus();
    }
    session_->Close();
    // A session that expired while it waited has lost nothing.
    const bool expired = ReasonOf(taken.status()) == Reason::kSessionExpired;
    return expired && clock_.Now() < limit_ ? absl::UnavailableError(taken.status().message())
                                            : taken.status();
  }

  // The first attempt does not wait, so that it can say for whom the second does.
  absl::StatusOr<Taken> Acquire(UnaryCalls& calls) {
    const auto take = [&](BootTime limit) {
      auto taken = TakeInside(holder_.environment, calls, *session_, request_, options_, limit);
      if (!options_.has_slots || !taken.ok() || taken->grants.empty()) return taken;
      return TakeSlot(holder_.environment, *session_, request_, taken->grants.front(), limit);
    };
    if (std::exchange(announces_wait_, false)) {
      auto tried = take(BootTime());
      const bool in_grace = ReasonOf(tried.status()) == Reason::kGracePeriod;
      if (tried.ok() ? !tried->grants.empty() : !in_grace && !absl::IsUnavailable(tried.status())) {
        return tried;
      }
      if (tried.ok()) report_.Waiting(tried->busy_key, tried->refusal);
      if (in_grace) {
        report_.Progress("waiting_for_lock", absl::StrCat("waiting for ", options_.key, ": ",
                                                          tried.status().message()));
      }
    }
    return take(limit_);
  }

  // A daemon that is starting, as after a reboot, is waited for like the lock.
  bool WaitsOut(const absl::Status& failure) {
    const bool has_broken = client::IsUnreachable(failure);
    const bool away = MayBeStarting(failure) || (has_broken && dialer_.ever_connected());
    if (!away) return has_broken ? ++broken_ <= kMostBroken : dialer_.PassLength() > 1;
    const absl::Duration left = limit_ - clock_.Now();
    if (!had_session_ && left > absl::ZeroDuration() && !std::exchange(told_, true)) {
      const std::string span =
          limit_.is_infinite() ? "" : " for " + DurationText(absl::Ceil(left, absl::Seconds(1)));
      report_.Progress("away",
                       absl::StrCat("no daemon responds at ", global_.address, "; retrying", span));
    }
    return true;
  }

  const GlobalOptions& global_;
  const LockOptions& options_;
  const Holder& holder_;
  const Report& report_;
  client::BootTimer* const wake_;
  client::Dialer dialer_;
  const MachineClock clock_;
  const BootTime limit_ = clock_.Now() + options_.wait;
  // One owner for all attempts: a grant whose response was lost must not look like a rival's.
  const v1::AcquireRequest request_ = RequestFor(global_, options_, holder_);
  size_t turn_ = 0;
  int broken_ = 0;
  bool had_session_ = false;  // in the last attempt
  bool told_ = false;
  bool announces_wait_ = options_.wait > absl::ZeroDuration() && !options_.quiet && HasAudience();
  Taken taken_;

  std::mutex mutex_;
  std::unique_ptr<Session> session_;  // replaced under mutex_
};

}  // namespace

Attempt TakeLockOrDie(const GlobalOptions& global, const LockOptions& options, const Holder& holder,
                      const Report& report, Signals& signals, client::BootTimer* wake) {
  auto dial_options = DialerOptions(global);
  if (!dial_options.ok()) return {.session = nullptr, .answer = dial_options.status()};
  LockTaker taker(global, options, holder, report, wake, *std::move(dial_options));
  Attempt attempt;
  BackgroundTask task([&](const std::stop_token&) { attempt.answer = taker.Run(); });
  if (const int signal = task.Wait(&signals); signal != 0) taker.CloseAndDie(signal);
  attempt.session = taker.TakeSession();
  return attempt;
}

}  // namespace holdfast::cli
