// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/leader_loops.h"

#include <algorithm>
#include <exception>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "client/cpp/failures.h"
#include "client/cpp/lock_handle.h"
#include "client/lib/backoff.h"
#include "client/lib/stop.h"

namespace holdfast::client {
namespace {

bool IsPermanent(const absl::Status& status) {
  return absl::IsInvalidArgument(status) || absl::IsUnauthenticated(status) ||
         absl::IsPermissionDenied(status) || IsSelfWait(status);
}

// A term whose work runs on this thread's stack.
struct RunningTerm {
  const LeaderLoops* loops;
  const v1::Grant* grant;
  const RunningTerm* outer;
};

thread_local const RunningTerm* innermost_term = nullptr;

}  // namespace

absl::Status LeaderLoops::Run(const std::string& election, const Campaign& campaign,
                              const LockedWork& work, const std::stop_token& stop) {
  const EitherStop either(stop, closed_);
  Backoff backoff;
  for (bool warned = false; !either.token().stop_requested();
       Pause(backoff.Next(), either.token())) {
    const auto term = campaign();
    if (term.ok()) {
      warned = false;
      backoff.Reset();
      if (auto result = Serve(election, *term, work, stop)) return *std::move(result);
    } else if (IsPermanent(term.status())) {
      return term.status();
    } else if (!stop.stop_requested() && !closed_.stop_requested() &&
               !std::exchange(warned, true)) {
      Warn(absl::StrCat("the campaign for '", election,
                        "' failed and is retried: ", term.status().message()));
    }
  }
  return StoppedError();
}

absl::Status LeaderLoops::CheckNotLeading(const std::vector<std::string>& keys,
                                          const std::string& owner) const {
  for (const RunningTerm* term = innermost_term; term != nullptr; term = term->outer) {
    const v1::Grant& grant = *term->grant;
    if (term->loops == this && grant.owner() != owner &&
        std::ranges::count(keys, grant.key()) > 0) {
      return SelfWaitError(absl::StrCat("the work of Lead would wait for its own election '",
                                        grant.key(),
                                        "'; use another key, or reenter it with the term's owner"));
    }
  }
  return absl::OkStatus();
}

std::optional<absl::Status> LeaderLoops::Serve(const std::string& election,
                                               const std::shared_ptr<LockState>& term,
                                               const LockedWork& work,
                                               const std::stop_token& stop) {
  Lock leadership = MakeLock(term);
  const std::stop_callback stop_work(
      stop, [source = term->claim().stop]() mutable { source.request_stop(); });
  const auto leads = [&] {
    return !stop.stop_requested() && !closed_.stop_requested() && term->Check().ok();
  };
  absl::Status status = StoppedError();
  if (const auto turn = TakeTurn(election, leadership.stop_token()); turn != nullptr && leads()) {
    const v1::Grant grant = term->claim().first_grant();
    const RunningTerm running{.loops = this, .grant = &grant, .outer = innermost_term};
    innermost_term = &running;
    const absl::Cleanup leave = [&] { innermost_term = running.outer; };
    try {
      status = work(leadership);
    } catch (const std::exception& error) {
      if (term->inherited() || leads()) throw;
      status = absl::UnknownError(error.what());  // a lost term must not end the loop
    }
  }
  if (term->inherited()) return ForkError();
  const bool counts = leads();
  if (!counts && !status.ok() && !absl::IsCancelled(status) && !IsLost(status)) {
    Warn(absl::StrCat("the work of '", election, "' failed after its term: ", status.message()));
  }
  const absl::Status resigned = term->Release();
  if (!resigned.ok() && !closed_.stop_requested()) {
    Warn(absl::StrCat("the term of '", election, "' ended: ", resigned.message()));
  }
  return counts ? std::optional(status) : std::nullopt;
}

std::shared_ptr<void> LeaderLoops::TakeTurn(const std::string& election,
                                            const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  if (!turn_ended_.wait(lock, stop, [&] { return !taken_.contains(election); })) return nullptr;
  return {this, [turn = taken_.insert(election).first](LeaderLoops* self) {
            const std::lock_guard ending(self->mutex_);
            self->taken_.erase(turn);
            self->turn_ended_.notify_all();
          }};
}

}  // namespace holdfast::client
