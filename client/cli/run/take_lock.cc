// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/take_lock.h"

#include <poll.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <climits>
#include <mutex>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/report.h"
#include "client/cli/common/trace_context.h"
#include "client/cli/process/connection_keeper.h"
#include "client/cli/run/nesting.h"
#include "client/lib/backoff.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using client::Client;
using client::Session;
using client::ToMessage;

// How long a daemon may take for an answer.
constexpr absl::Duration kPatience = absl::Seconds(5);

// Of the command's words only the program: its arguments may be secrets, and notes are for
// everybody.
std::string DefaultNote(const std::vector<std::string>& command) {
  char host[HOST_NAME_MAX + 1] = "";
  gethostname(host, sizeof host - 1);
  const passwd* const user = getpwuid(geteuid());
  const std::string program = command[0].substr(command[0].rfind('/') + 1);
  const std::string note =
      absl::StrCat(user != nullptr ? user->pw_name : absl::StrCat(geteuid()).c_str(), "@", host,
                   " pid ", getpid(), " ", program);
  return IsUtf8(note) ? note.substr(0, limits::kMaxNoteBytes) : absl::StrCat("pid ", getpid());
}

// What runs around this one hold of the keys that are wanted: one owner, if anything.
struct Around {
  std::string owner;
  std::vector<std::pair<std::string, HoldAround>> holds;  // by key
};

absl::StatusOr<bool> Lives(Client& client, const KeyName& name, const HoldAround& hold) {
  v1::InspectRequest request;
  request.set_namespace_(std::string(name.ns));
  request.set_key(std::string(name.key));
  const auto answer = client.Inspect(request);
  if (!answer.ok()) return answer.status();
  const auto& holders = answer->state().holders();
  return std::any_of(holders.begin(), holders.end(), [&](const v1::Holder& holder) {
    return holder.owner_fingerprint() == OwnerFingerprint(hold.owner) &&
           (hold.hold_id.empty() || holder.hold_id() == hold.hold_id);
  });
}

absl::StatusOr<Around> FindAround(Client& client, const GlobalOptions& global,
                                  const RunOptions& options) {
  const Environment environment = CurrentEnvironment();
  std::vector<std::string> keys = options.more_keys;
  keys.insert(keys.begin(), options.key);
  Around around;
  for (const std::string& key : keys) {
    for (HoldAround& hold : HoldsAround(environment, key)) {
      const auto lives = Lives(client, {global.ns, key}, hold);
      if (!lives.ok()) return lives.status();
      if (!*lives) continue;
      if (!around.holds.empty() && around.owner != hold.owner) {
        return absl::FailedPreconditionError(
            absl::StrCat("different outer runs hold ", key,
                         " and another of these keys, so this run would deadlock; acquire them "
                         "together in one outer run"));
      }
      around.owner = hold.owner;
      around.holds.emplace_back(key, std::move(hold));
      break;
    }
  }
  return around;
}

absl::StatusOr<bool> AllLive(Client& client, const GlobalOptions& global, const Around& around) {
  for (const auto& [key, hold] : around.holds) {
    auto lives = Lives(client, {global.ns, key}, hold);
    if (!lives.ok() || !*lives) return lives;
  }
  return true;
}

v1::AcquireRequest RequestFor(const GlobalOptions& global, const RunOptions& options,
                              const std::string& owner, absl::Duration wait) {
  v1::AcquireRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  SetMode(options.mode, request);
  request.set_owner(owner);
  request.set_note(options.note.value_or(DefaultNote(options.command)));
  request.set_traceparent(TraceparentFromEnvironment());
  *request.mutable_wait() = ToMessage(wait);
  if (options.lease.has_value()) *request.mutable_lease() = ToMessage(*options.lease);
  *request.mutable_max_hold() = ToMessage(options.max_hold);
  *request.mutable_min_hold() = ToMessage(options.at_least);
  return request;
}

absl::StatusOr<Taken> TakeAsWhoeverIsDue(Client& client, Session& session,
                                         const GlobalOptions& global, const RunOptions& options,
                                         BootTime limit) {
  const MachineClock clock;
  for (;;) {
    const absl::Duration wait = WaitOfRequest(limit - clock.Now());
    const absl::StatusOr<Around> around = FindAround(client, global, options);
    if (!around.ok()) return around.status();
    auto taken = Take(session, RequestFor(global, options, around->owner, wait), options.mode,
                      options.more_keys);
    if (taken.ok() && WaitGoesOn(*taken, options.wait)) continue;
    if (!taken.ok() || taken->grants.empty()) return taken;
    const absl::StatusOr<bool> nested = AllLive(client, global, *around);
    if (!nested.ok()) return nested.status();
    if (*nested) return taken;
    // It ended meanwhile, and others may have come in by its name as well: all of them start anew.
    for (const v1::Grant& grant : taken->grants) {
      if (const auto released = session.Release(grant.hold_id()); !released.ok()) {
        return released.status();
      }
    }
  }
}

// For another so long, in a number that can be read.
std::string Another(absl::Duration time) {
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
absl::Duration TtlFor(const RunOptions& options) {
  if (options.reconnect_grace > absl::ZeroDuration()) return limits::kDefaultTtl;
  return std::clamp(options.lease.value_or(limits::kDefaultLease), limits::kDefaultTtl,
                    limits::kMaxTtl);
}

client::SessionOptions SessionOptionsFor(const client::Dialer& dialer, size_t turn,
                                         const RunOptions& options, const Report& report,
                                         client::BootTimer* wake) {
  client::SessionOptions session;
  session.client_name = "holdfast run";
  dialer.Route(turn, session);
  session.ttl = TtlFor(options);
  // Of a 30 s lease, 20 s remain before a renewal. Stopping the command takes 5 s, so a 12 s outage
  // fits only if the last pong is recent.
  session.max_ping_interval = std::max(session.ttl / 30, absl::Seconds(1));
  session.patience = kPatience;
  session.reconnect_grace = options.reconnect_grace.value_or(absl::ZeroDuration());
  session.release_on_disconnect =
      options.release_on_disconnect || options.reconnect_grace == absl::ZeroDuration();
  const auto keeper = std::make_shared<ConnectionKeeper>();
  session.reconnect = [dial = std::move(session.reconnect),
                       keeper](const client::ResumeAttempt& attempt) {
    auto dialed = dial(attempt);
    if (!dialed.ok()) return dialed;
    // A local connection is kept before the session moves to it, and a slower one at kBack.
    client::AwaitConnection(*dialed->channel, absl::Milliseconds(250));
    keeper->KeepCurrent();
    return dialed;
  };
  session.on_event = [wake, keeper, report](const client::SessionEvent& event) {
    if (event.kind == client::SessionEvent::Kind::kBack) keeper->KeepCurrent();
    Tell(report, event);
    wake->Wake();
  };
  return session;
}

// The connection did; no daemon said so.
bool HasBroken(const absl::Status& status) {
  return absl::IsUnavailable(status) && ReasonOf(status) == Reason::kUnspecified;
}

// The daemon went while we waited: there is nothing that could be lost.
bool WentAway(const Session& session, const absl::Status& answer) {
  return ReasonOf(answer) == Reason::kDraining || ReasonOf(answer) == Reason::kSessionExpired ||
         HasBroken(answer) || (absl::IsUnavailable(answer) && !session.end_status().ok());
}

struct Contact {
  std::shared_ptr<grpc::Channel> channel;
  std::unique_ptr<Session> session;
};

// Tries each address once.
absl::StatusOr<Contact> OpenAny(const client::Dialer& dialer, const RunOptions& options,
                                const Report& report, client::BootTimer* wake) {
  absl::Status status;
  for (size_t turn = 0; turn < dialer.options().addresses.size(); ++turn) {
    auto channel = dialer.DialFirstReady(turn);
    if (!channel.ok()) return channel.status();
    auto session = Session::Open(*channel, SessionOptionsFor(dialer, turn, options, report, wake));
    if (session.ok()) return Contact{*std::move(channel), *std::move(session)};
    status = session.status();
    if (!absl::IsUnavailable(status)) break;
  }
  return status;
}

// Where no daemon was seen yet: it may have gone just then, but whoever listens may also be none.
constexpr int kMostBroken = 3;

// Until `limit`. `again`: one was there.
absl::StatusOr<Contact> Reach(const GlobalOptions& global, const RunOptions& options,
                              const Report& report, client::BootTimer* wake, BootTime limit,
                              bool again, client::Backoff* backoff) {
  const MachineClock clock;
  const auto dialer_options = DialerOptions(global);
  if (!dialer_options.ok()) return dialer_options.status();
  const client::Dialer dialer(*dialer_options);
  client::BootTimer pause;
  bool told = false;
  int broken = 0;
  for (bool first = !again;; first = false) {
    if (!first) pause.WaitUntil(std::min(clock.Now() + backoff->Next(), limit));
    auto contact = OpenAny(dialer, options, report, wake);
    if (contact.ok()) return contact;
    const absl::Duration left = limit - clock.Now();
    const bool has_broken = HasBroken(contact.status());
    const bool away = MayBeStarting(contact.status()) || (again && has_broken);
    const bool may_come = away || (has_broken && ++broken <= kMostBroken);
    if (left <= absl::ZeroDuration() || !may_come) return contact;
    if (away && !std::exchange(told, true)) {
      const std::string span =
          limit.is_infinite() ? "" : " for " + DurationText(absl::Ceil(left, absl::Seconds(1)));
      report.Progress("away",
                      absl::StrCat("no daemon responds at ", global.address, "; retrying", span));
    }
  }
}

// `interruption` guards `attempt->session`. A signal locks it for good, so that no new session can
// enter the wait queue while the process ends.
void TakeLock(const GlobalOptions& global, const RunOptions& options, const Report& report,
              client::BootTimer* wake, Attempt* attempt, std::mutex& interruption) {
  // A daemon that is starting, as after a reboot, is waited for like the lock.
  const MachineClock clock;
  const BootTime limit = clock.Now() + options.wait;
  client::Backoff backoff;
  for (;;) {
    const bool again = attempt->session != nullptr;
    absl::StatusOr<Contact> contact = Reach(global, options, report, wake, limit, again, &backoff);
    if (!contact.ok()) {
      attempt->answer = contact.status();
      return;
    }
    {
      const std::lock_guard lock(interruption);
      attempt->session.swap(contact->session);
    }
    Client client(contact->channel, kPatience);
    attempt->answer = TakeAsWhoeverIsDue(client, *attempt->session, global, options, limit);
    const bool lost_it = !attempt->answer.ok() && clock.Now() < limit &&
                         WentAway(*attempt->session, attempt->answer.status());
    if (!lost_it) return;
    attempt->session->Close();
  }
}

}  // namespace

// The taking has a thread of its own, so that signals can end the wait.
Attempt TakeLockOrDie(const GlobalOptions& global, const RunOptions& options, const Report& report,
                      Signals& signals, client::BootTimer* wake) {
  Attempt attempt;
  std::atomic<bool> done = false;
  std::mutex interruption;
  std::thread taker([&] {
    TakeLock(global, options, report, wake, &attempt, interruption);
    done = true;
    wake->Wake();
  });
  while (!done) {
    pollfd fds[] = {{.fd = signals.suspend_fd(), .events = POLLIN, .revents = 0},
                    {.fd = signals.fd(), .events = POLLIN, .revents = 0},
                    {.fd = wake->wake_fd(), .events = POLLIN, .revents = 0}};
    poll(fds, std::size(fds), -1);
    if (fds[0].revents != 0) Signals::Suspend();
    wake->Drain();
    while (const std::optional<ReceivedSignal> signal = signals.Take()) {
      if (signal->ignored) continue;
      const std::lock_guard lock(interruption);
      if (attempt.session != nullptr) attempt.session->Close();
      DieOf(signal->number);
    }
  }
  taker.join();
  return attempt;
}

}  // namespace holdfast::cli
