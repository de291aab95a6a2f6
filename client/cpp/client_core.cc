// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/client_core.h"

#include <algorithm>
#include <iostream>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/cpp/failures.h"
#include "client/cpp/lock_handle.h"
#include "client/cpp/observer.h"
#include "client/cpp/request.h"
#include "client/lib/backoff.h"
#include "client/lib/command_book.h"
#include "client/lib/convert.h"

namespace holdfast::client {
namespace {

// Stops when either of two tokens does.
class EitherStop {
 public:
  EitherStop(const std::stop_token& a, const std::stop_token& b)
      : a_(a, [this] { source_.request_stop(); }), b_(b, [this] { source_.request_stop(); }) {}
  std::stop_token token() const { return source_.get_token(); }

 private:
  std::stop_source source_;
  std::stop_callback<std::function<void()>> a_;
  std::stop_callback<std::function<void()>> b_;
};

// A session with a grace bounds its commands in flight. Hot keys may fill half of that.
size_t MaxExtraWaiters(const ClientOptions& options) {
  return options.reconnect_grace.count() > 0 ? CommandBook::kMost / 2
                                             : std::numeric_limits<size_t>::max();
}

}  // namespace

// One acquire, over all its attempts.
struct ClientCore::Call {
  v1::AcquireAllRequest request;
  bool scoped = false;
  bool reenters = false;              // its owner may hold a key already
  std::vector<std::string> borrowed;  // see HeldLocks::Owner
  BootTime start;
  absl::Duration wait;
  std::stop_token stop;

  void BecomeNewOwner() {
    request.clear_owner();
    borrowed.clear();
  }

  bool Borrows(const std::string& key) const { return std::ranges::count(borrowed, key) > 0; }

  bool IsConflictOnBorrowedKey(const absl::Status& status) const {
    const std::string field = ModeConflictField(status);
    for (int i = 0; i < request.keys_size(); ++i) {
      const bool named = field == "mode" || field == absl::StrCat("keys[", i, "].mode");
      if (named) return Borrows(request.keys(i).key());
    }
    return false;
  }

  bool IsRetryable(const absl::Status& status) const {
    if (IsBusy(status)) {
      return !IsDeadlock(status) && FromMessage(request.wait()) == limits::kMaxWait;
    }
    return absl::IsUnavailable(status) || (IsLost(status) && !reenters);
  }
};

ClientCore::ClientCore(ClientOptions options)
    : dialer_(std::move(options)), queues_(MaxExtraWaiters(dialer_.options())) {}

absl::StatusOr<std::shared_ptr<ClientCore>> ClientCore::Create(ClientOptions options) {
  if (GrpcUse::WasInherited()) return ForkError();
  std::shared_ptr<ClientCore> core(new ClientCore(std::move(options)), [](ClientCore* unused) {
    if (!unused->inherited()) delete unused;
  });
  if (absl::Status status = core->dialer_.Validate(); !status.ok()) return status;
  return core;
}

absl::StatusOr<Lock> ClientCore::Acquire(const std::vector<std::string>& keys,
                                         LockOptions options) {
  return AcquireLock(keys, std::move(options), /*scoped=*/false);
}

absl::StatusOr<Lock> ClientCore::AcquireScoped(const std::vector<std::string>& keys,
                                               LockOptions options) {
  return AcquireLock(keys, std::move(options), /*scoped=*/true);
}

absl::StatusOr<Lock> ClientCore::AcquireLock(const std::vector<std::string>& keys,
                                             LockOptions options, bool scoped) {
  if (inherited()) return ForkError();
  auto request = MakeRequest(dialer_.options(), keys, options);
  if (!request.ok()) return request.status();
  const EitherStop stop(options.stop, closed_.get_token());
  if (stop.token().stop_requested()) return StoppedError();
  const bool as_thread = options.reentrant && options.owner.empty();
  absl::StatusOr<HeldLocks::Owner> owner =
      HeldLocks::Owner{.id = std::move(options.owner), .lends = false};
  if (as_thread) owner = held_->OwnerOfThread(keys);
  if (!owner.ok()) return owner.status();
  request->set_owner(owner->id);
  Call call{.request = *std::move(request),
            .scoped = scoped,
            .reenters = !owner->id.empty() && owner->borrowed.size() < keys.size(),
            .borrowed = std::move(owner->borrowed),
            .start = MachineClock().Now(),
            .wait = options.wait ? absl::FromChrono(*options.wait) : absl::InfiniteDuration(),
            .stop = stop.token()};
  if (call.reenters && as_thread && options.permits) WarnOfPermitReentry(keys.front());
  const bool holds_all = call.reenters && call.borrowed.empty();
  StateOr state = holds_all ? held_->Reenter(call.request, scoped) : nullptr;
  if (*state == nullptr) state = AcquireInTurn(call);
  if (!state.ok()) return dialer_.WithAdvice(state.status());
  held_->Add(*state, options.reentrant, owner->lends);
  return MakeLock(*std::move(state));
}

ClientCore::StateOr ClientCore::AcquireInTurn(Call& call) {
  const std::string key = call.request.keys(0).key();
  // Without a turn the wait is over, so the request is a try-acquire.
  const bool has_turn = !call.reenters && call.wait > absl::ZeroDuration() &&
                        queues_.Enter(key, call.start + call.wait, call.stop);
  StateOr state = AcquireWithRetries(call);
  if (has_turn) queues_.Leave(key);
  return state;
}

ClientCore::StateOr ClientCore::AcquireWithRetries(Call& call) {
  std::optional<Backoff> backoff;  // seeding it is too slow for every acquire
  while (!call.stop.stop_requested()) {
    StateOr state = AcquireOnce(call);
    absl::Duration period = dialer_.RetryPeriod(call.wait);
    if (state.ok() && *state == nullptr) {
      if (!call.reenters) {
        call.BecomeNewOwner();
        continue;
      }
      // A new owner would wait for the thread's own keys, so this one polls.
      state = BusyError(absl::StrJoin(call.borrowed, "' or '"), v1::NOT_ACQUIRED_REASON_BUSY);
      period = call.wait;
    } else if (state.ok() || !call.IsRetryable(state.status())) {
      return state;
    }
    // The daemon refuses an owner for as long as it remembers its lost hold.
    if (IsLost(state.status())) call.BecomeNewOwner();
    const absl::Duration remaining = period - (MachineClock().Now() - call.start);
    if (remaining <= absl::ZeroDuration()) return state;
    if (!backoff.has_value()) backoff.emplace();
    Pause(std::min(backoff->Next(), remaining), call.stop);
  }
  return StoppedError();
}

ClientCore::StateOr ClientCore::AcquireOnce(Call& call) {
  auto session = pool_.Get(call.stop);
  if (!session.ok()) return session.status();
  // The daemon would count this as a re-entry of the abandoned grant, and keep its minimum hold.
  for (const std::string& key : call.borrowed) {
    if ((*session)->HasAbandoned(call.request.owner(), key)) return nullptr;
  }
  const absl::Duration remaining = (call.start + call.wait) - MachineClock().Now();
  *call.request.mutable_wait() =
      ToMessage(std::clamp(remaining, absl::ZeroDuration(), limits::kMaxWait));
  auto claim = (*session)->Acquire(call.request, call.scoped, call.stop);
  if (!claim.ok()) {
    if (call.IsConflictOnBorrowedKey(claim.status())) return nullptr;
    return claim.status();
  }
  const auto is_reentry = [&](const auto& share) {
    return share->grant.hold_count() > 1 && call.Borrows(share->grant.key());
  };
  if (std::ranges::any_of((*claim)->shares, is_reentry)) {
    // Work that was given the owner holds the key, perhaps in another process.
    (*session)->Undo(**claim);
    return nullptr;
  }
  return std::make_shared<LockState>(*std::move(session), *std::move(claim));
}

void ClientCore::WarnOfPermitReentry(const std::string& key) {
  if (warned_of_permits_.exchange(true)) return;
  std::cerr << absl::StrCat(
      "holdfast: this thread reenters its permit of '", key,
      "' and takes no second one; LockClient::Semaphore counts each acquire\n");
}

absl::Status ClientCore::Observe(const std::string& election, const LeaderCallback& on_change,
                                 const std::stop_token& stop) {
  if (inherited()) return ForkError();
  const EitherStop either(stop, closed_.get_token());
  return ObserveElection(dialer_, election, on_change, either.token());
}

void ClientCore::Close() {
  // Only the first call goes on, so that a stop callback can close the client too.
  if (!inherited() && closed_.request_stop()) pool_.Close();
}

absl::Status RunLocked(absl::StatusOr<Lock> lock, const LockedWork& work) {
  if (!lock.ok()) return lock.status();
  absl::Status status = work(*lock);
  absl::Status released = lock->Release();
  return IsLost(released) || status.ok() ? released : status;
}

}  // namespace holdfast::client
