// SPDX-License-Identifier: Apache-2.0
#include "holdfast/lock_client.h"

#include <algorithm>
#include <utility>

#include "client/cpp/failures.h"
#include "client/cpp/observer.h"
#include "client/cpp/request.h"
#include "client/cpp/session_pool.h"
#include "client/cpp/thread_locks.h"
#include "client/lib/backoff.h"
#include "client/lib/convert.h"

namespace holdfast {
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

using StateOr = absl::StatusOr<std::shared_ptr<client::LockState>>;

StateOr AcquireOnce(client::SessionPool& pool, v1::AcquireAllRequest& request, BootTime deadline,
                    const std::stop_token& stop) {
  auto session = pool.Get(stop);
  if (!session.ok()) return session.status();
  *request.mutable_wait() = client::ToMessage(
      std::clamp(deadline - MachineClock().Now(), absl::ZeroDuration(), limits::kMaxWait));
  auto claim = (*session)->Acquire(request, stop);
  if (!claim.ok()) return claim.status();
  return std::make_shared<client::LockState>(*std::move(session), *std::move(claim));
}

bool IsRetryable(const absl::Status& status, const v1::AcquireAllRequest& request) {
  if (IsBusy(status)) {
    return !client::IsDeadlock(status) && client::FromMessage(request.wait()) == limits::kMaxWait;
  }
  return absl::IsUnavailable(status) || (IsLost(status) && request.owner().empty());
}

StateOr AcquireWithRetries(client::SessionPool& pool, const client::Dialer& dialer,
                           v1::AcquireAllRequest& request, absl::Duration wait,
                           const std::stop_token& stop) {
  const MachineClock clock;
  const BootTime start = clock.Now();
  std::optional<client::Backoff> backoff;  // seeding it is too slow for every acquire
  while (!stop.stop_requested()) {
    StateOr state = AcquireOnce(pool, request, start + wait, stop);
    if (state.ok() || !IsRetryable(state.status(), request)) return state;
    const absl::Duration remaining = dialer.RetryPeriod(wait) - (clock.Now() - start);
    if (remaining <= absl::ZeroDuration()) return state;
    if (!backoff.has_value()) backoff.emplace();
    client::Pause(std::min(backoff->Next(), remaining), stop);
  }
  return client::StoppedError();
}

}  // namespace

struct LockClient::Parts {
  explicit Parts(ClientOptions options) : dialer(std::move(options)) {}

  client::Dialer dialer;
  client::SessionPool pool{dialer};
  std::shared_ptr<client::ThreadLocks> thread_locks = std::make_shared<client::ThreadLocks>();
  std::stop_source closed;
};

LockClient::LockClient(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
LockClient::LockClient(LockClient&&) noexcept = default;
LockClient& LockClient::operator=(LockClient&&) noexcept = default;
LockClient::~LockClient() = default;

absl::StatusOr<LockClient> LockClient::Create(ClientOptions options) {
  auto parts = std::make_unique<Parts>(std::move(options));
  if (absl::Status status = parts->dialer.Validate(); !status.ok()) return status;
  return LockClient(std::move(parts));
}

absl::StatusOr<Lock> LockClient::Acquire(const std::string& key, LockOptions options) {
  return AcquireAll({key}, std::move(options));
}

absl::StatusOr<Lock> LockClient::TryAcquire(const std::string& key, LockOptions options) {
  options.wait = std::chrono::milliseconds(0);
  return Acquire(key, std::move(options));
}

absl::StatusOr<Lock> LockClient::AcquireAll(const std::vector<std::string>& keys,
                                            LockOptions options) {
  if (options.reentrant && options.owner.empty()) {
    absl::StatusOr<std::string> owner = parts_->thread_locks->OwnerOf(keys);
    if (!owner.ok()) return owner.status();
    options.owner = *std::move(owner);
  }
  auto request = client::MakeRequest(parts_->dialer.options(), keys, options);
  if (!request.ok()) return request.status();
  const absl::Duration wait =
      options.wait ? absl::FromChrono(*options.wait) : absl::InfiniteDuration();
  const EitherStop stop(options.stop, parts_->closed.get_token());
  StateOr state = AcquireWithRetries(parts_->pool, parts_->dialer, *request, wait, stop.token());
  if (!state.ok()) return state.status();
  if (options.reentrant) parts_->thread_locks->Add(*state);
  return Lock(*std::move(state));
}

absl::StatusOr<Lock> LockClient::Campaign(const std::string& election, std::string value,
                                          std::stop_token stop) {
  return Acquire(election, {.stop = std::move(stop),
                            .fifo = true,
                            .max_hold = std::chrono::milliseconds(0),
                            .reentrant = false,
                            .note = std::move(value)});
}

absl::Status LockClient::Observe(const std::string& election, const LeaderCallback& on_change,
                                 const std::stop_token& stop) {
  const EitherStop either(stop, parts_->closed.get_token());
  return client::ObserveElection(parts_->dialer, election, on_change, either.token());
}

void LockClient::Close() {
  parts_->closed.request_stop();
  parts_->pool.Close();
}

}  // namespace holdfast
