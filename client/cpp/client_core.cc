// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/client_core.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/cpp/failures.h"
#include "client/cpp/inspect.h"
#include "client/cpp/lock_handle.h"
#include "client/cpp/observer.h"
#include "client/cpp/request.h"
#include "client/cpp/sessionless_handle.h"
#include "client/lib/backoff.h"
#include "client/lib/command_book.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "client/lib/stop.h"

namespace holdfast::client {
namespace {

// A session with a grace bounds its commands in flight. Hot keys may fill half of that.
size_t MaxExtraWaiters(const ClientOptions& options) {
  return options.reconnect_grace.count() > 0 ? CommandBook::kMost / 2
                                             : std::numeric_limits<size_t>::max();
}

absl::Duration WaitOf(const LockOptions& options) {
  return options.wait ? absl::FromChrono(*options.wait) : absl::InfiniteDuration();
}

}  // namespace

// One acquire, over all its attempts.
struct ClientCore::Call {
  v1::AcquireAllRequest request;
  bool scoped = false;
  bool retries_outages = true;
  bool reenters = false;              // its owner may hold a key already
  std::vector<std::string> borrowed;  // see HeldLocks::Owner
  BootTime start;
  absl::Duration wait;
  std::stop_token stop;
  bool has_new_owner = false;
  bool owner_is_unsent = false;

  // The owner stays in a retry, so that a grant whose response was lost is not taken for a rival's.
  void BecomeNewOwner() {
    request.set_owner(NewCommandId());
    has_new_owner = true;
    owner_is_unsent = true;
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
    return (absl::IsUnavailable(status) && retries_outages) || (IsLost(status) && !reenters);
  }
};

ClientCore::ClientCore(ClientOptions options)
    : options_(std::move(options)), queues_(MaxExtraWaiters(options_)) {}

absl::StatusOr<std::shared_ptr<ClientCore>> ClientCore::Create(ClientOptions options) {
  if (GrpcUse::WasInherited()) return ForkError();
  std::shared_ptr<ClientCore> core(new ClientCore(std::move(options)), [](ClientCore* unused) {
    if (!unused->inherited()) delete unused;
  });
  if (absl::Status status = CheckOptions(core->options_); !status.ok()) return status;
  if (absl::Status status = core->dialer_.Validate(); !status.ok()) return status;
  if (core->options_.background_release) core->releases_->Enable();
  return core;
}

absl::StatusOr<Lock> ClientCore::Acquire(const std::vector<std::string>& keys,
                                         LockOptions options) {
  return AcquireLock(keys, std::move(options), Use::kHandle);
}

absl::StatusOr<Lock> ClientCore::AcquireScoped(const std::vector<std::string>& keys,
                                               LockOptions options) {
  return AcquireLock(keys, std::move(options), Use::kScope);
}

absl::StatusOr<Lock> ClientCore::AcquireLock(const std::vector<std::string>& keys,
                                             LockOptions options, Use use) {
  StateOr state = AcquireState(keys, std::move(options), use);
  if (!state.ok()) return state.status();
  return MakeLock(*std::move(state));
}

ClientCore::StateOr ClientCore::AcquireState(const std::vector<std::string>& keys,
                                             LockOptions options, Use use) {
  if (inherited()) return ForkError();
  auto request = MakeRequest(options_, keys, options);
  if (!request.ok()) return request.status();
  const EitherStop stop(options.stop, closed_.get_token());
  if (stop.token().stop_requested()) return StoppedError();
  const bool as_thread = options.reentrant && options.owner.empty();
  absl::StatusOr<HeldLocks::Owner> owner =
      HeldLocks::Owner{.id = std::move(options.owner), .lends = false};
  if (as_thread) owner = held_->OwnerOfThread(keys);
  if (!owner.ok()) return owner.status();
  if (WaitOf(options) > absl::ZeroDuration()) {
    if (absl::Status status = loops_.CheckNotLeading(keys, owner->id); !status.ok()) return status;
  }
  request->set_owner(owner->id);
  Call call{.request = *std::move(request),
            .scoped = use != Use::kHandle,
            .retries_outages = use != Use::kTerm,
            .reenters = !owner->id.empty() && owner->borrowed.size() < keys.size(),
            .borrowed = std::move(owner->borrowed),
            .start = MachineClock().Now(),
            .wait = WaitOf(options),
            .stop = stop.token()};
  if (call.reenters && as_thread && options.permits) WarnOfPermitReentry(keys.front());
  const bool holds_all = call.reenters && call.borrowed.empty();
  StateOr state = holds_all ? held_->Reenter(call.request, call.scoped) : nullptr;
  if (*state == nullptr) state = AcquireInTurn(call);
  if (!state.ok()) return WithAdvice(dialer_, state.status());
  if (options.reentrant) (*state)->claim().thread = std::this_thread::get_id();
  held_->Add(*state, options.reentrant, owner->lends);
  return state;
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
  if (call.request.owner().empty()) call.BecomeNewOwner();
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
  // The session's stream orders it after its own releases, unless it has the owner of one.
  const SharedSession* const ordered = call.has_new_owner ? session->get() : nullptr;
  for (const v1::KeyAndMode& key : call.request.keys()) {
    releases_->Await(key.key(), ordered, call.stop);
  }
  // The daemon would count this as a re-entry of the abandoned grant, and keep its minimum hold.
  for (const std::string& key : call.borrowed) {
    if ((*session)->HasAbandoned(call.request.owner(), key)) return nullptr;
  }
  const absl::Duration remaining = (call.start + call.wait) - MachineClock().Now();
  *call.request.mutable_wait() =
      ToMessage(std::clamp(remaining, absl::ZeroDuration(), limits::kMaxWait));
  const bool new_owner = std::exchange(call.owner_is_unsent, false);
  auto claim = (*session)->Acquire(call.request, call.scoped, new_owner, call.stop);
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
  Warn(absl::StrCat("this thread reenters its permit of '", key,
                    "' and takes no second one; LockClient::Semaphore counts each acquire"));
}

absl::Status ClientCore::Observe(const std::string& election, const LeaderCallback& on_change,
                                 const std::stop_token& stop) {
  if (inherited()) return ForkError();
  const EitherStop either(stop, closed_.get_token());
  releases_->Await(election, nullptr, either.token());
  return ObserveElection(dialer_, options_.key_namespace, election, on_change, either.token());
}

absl::Status ClientCore::Lead(const std::string& election, const std::string& value,
                              const LockedWork& work, const std::stop_token& stop) {
  if (inherited()) return ForkError();
  if (!work) return absl::InvalidArgumentError("the leader's work is empty");
  const auto campaign = [&] {
    return AcquireState({election}, Candidacy(value, stop), Use::kTerm);
  };
  return loops_.Run(election, campaign, work, stop);
}

absl::StatusOr<KeyState> ClientCore::Inspect(const std::string& key, const std::stop_token& stop) {
  if (inherited()) return ForkError();
  const EitherStop either(stop, closed_.get_token());
  releases_->Await(key, nullptr, either.token());
  return InspectKey(unary_, options_.key_namespace, key, either.token());
}

absl::StatusOr<SessionlessLock> ClientCore::AcquireSessionless(const std::string& key,
                                                               const LockOptions& options) {
  if (inherited()) return ForkError();
  if (!options.owner.empty() || options.min_hold || options.heartbeat) {
    return absl::InvalidArgumentError("a sessionless lock takes no owner, min_hold or heartbeat");
  }
  const auto request = MakeRequest(options_, {key}, options);
  if (!request.ok()) return request.status();
  if (WaitOf(options) > absl::ZeroDuration()) {
    if (absl::Status status = loops_.CheckNotLeading({key}, ""); !status.ok()) return status;
  }
  const EitherStop stop(options.stop, closed_.get_token());
  releases_->Await(key, nullptr, stop.token());
  return AcquireWithoutSession(SharedUnary(), SingleKeyRequest(*request), options_.name,
                               WaitOf(options), stop.token());
}

absl::StatusOr<SessionlessLock> ClientCore::Restore(const std::string& serialized) {
  auto name = HoldName::Parse(serialized);
  if (!name.ok()) return name.status();
  return SessionlessLock(
      std::make_shared<SessionlessHandle>(SharedUnary(), *std::move(name), BootTime()));
}

void ClientCore::Close() {
  // Only the first call goes on, so that a stop callback can close the client too.
  if (inherited() || !closed_.request_stop()) return;
  pool_.Revoke();  // first, because the rest can wait for a silent daemon
  releases_->Close();
  pool_.Close();
  unary_.Close();
}

absl::Status RunLocked(absl::StatusOr<Lock> lock, const LockedWork& work) {
  if (!lock.ok()) return lock.status();
  absl::Status status = work(*lock);
  absl::Status released = lock->Release();
  return IsLost(released) || status.ok() ? released : status;
}

}  // namespace holdfast::client
