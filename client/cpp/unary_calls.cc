// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/unary_calls.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cpp/failures.h"
#include "client/cpp/stop.h"
#include "client/lib/backoff.h"
#include "client/lib/convert.h"
#include "src/base/status.h"

namespace holdfast::client {

UnaryCalls::Outcome UnaryCalls::Once(const Rpc& rpc, absl::Duration wait,
                                     const std::stop_token& stop, absl::Duration limit) {
  if (stop.stop_requested()) return {.status = StoppedError()};
  const auto connection = Current();
  // The options were valid at first: the files may be in the middle of a rotation.
  if (!connection.ok()) return {.status = absl::UnavailableError(connection.status().message())};
  Outcome outcome = Send(**connection, rpc, wait, stop, limit);
  if (!absl::IsUnavailable(outcome.status)) return outcome;
  if (stop.stop_requested()) {
    outcome.status = StoppedError();
    return outcome;
  }
  outcome.status = absl::UnavailableError(absl::StrCat(
      "daemon ", dialer_.address((*connection)->turn), ": ", outcome.status.message()));
  const std::lock_guard lock(mutex_);
  if (current_ == *connection) current_ = nullptr;
  return outcome;
}

UnaryCalls::Outcome UnaryCalls::Send(Connection& connection, const Rpc& rpc, absl::Duration wait,
                                     const std::stop_token& stop, absl::Duration limit) {
  const BootTime start = MachineClock().Now();
  // An address that is silent must not use up a long wait.
  const auto state =
      AwaitConnection(*connection.channel, std::min(dialer_.AttemptTimeout(), limit), stop);
  const bool ready = state == GRPC_CHANNEL_READY;
  if (ready) dialer_.NoteConnected();
  // After a failure the call returns at once, with the cause.
  if (!ready && state != GRPC_CHANNEL_TRANSIENT_FAILURE) {
    return {.status = absl::UnavailableError("no response")};
  }
  // With nowhere else to go, a call without a wait gives a stalled daemon its whole timeout.
  const bool watched = wait > absl::ZeroDuration() || options().addresses.size() > 1;
  const std::shared_ptr<void> watch = watched ? connection.detector.Watch() : nullptr;
  const std::stop_token silent = watched ? connection.detector.silent() : std::stop_token();
  const EitherStop abandon(stop, silent);
  const BootTime sent = MachineClock().Now();
  StoppableCall call(std::min(wait + kResponseTimeout, limit - (sent - start)), abandon.token());
  absl::Status status = StatusOf(rpc(connection.stub, call.context), call.context);
  if (absl::IsCancelled(status) && silent.stop_requested()) {
    status = absl::UnavailableError("no response");
  }
  return {.status = PublicError(status),
          .reached = ready,
          .answered = status.ok() || ReasonOf(status) != Reason::kUnspecified,
          .sent = sent};
}

absl::Status UnaryCalls::Retry(const std::function<absl::Status()>& attempt, absl::Duration wait,
                               const std::stop_token& stop, const absl::Duration& least) {
  const BootTime start = MachineClock().Now();
  std::optional<Backoff> backoff;  // seeding it is too slow for every call
  for (size_t tries = 1;; ++tries) {
    absl::Status status = attempt();
    if (!absl::IsUnavailable(status)) return status;
    if (tries < options().addresses.size()) continue;
    const absl::Duration remaining =
        std::max(dialer_.RetryPeriod(wait), least) - (MachineClock().Now() - start);
    if (remaining <= absl::ZeroDuration()) return dialer_.WithAdvice(status);
    if (!backoff.has_value()) backoff.emplace();
    Pause(std::min(backoff->Next(), remaining), stop);
  }
}

UnaryCalls::Operation UnaryCalls::Begin() {
  const std::lock_guard lock(mutex_);
  ++operations_;
  return {this, [](UnaryCalls* self) {
            const std::lock_guard ending(self->mutex_);
            if (--self->operations_ == 0) self->operations_ended_.notify_all();
          }};
}

void UnaryCalls::Close() {
  std::unique_lock lock(mutex_);
  operations_ended_.wait(lock, [&] { return operations_ == 0; });
  current_ = nullptr;
}

absl::StatusOr<std::shared_ptr<UnaryCalls::Connection>> UnaryCalls::Current() {
  const std::lock_guard lock(mutex_);
  if (current_ != nullptr && !current_->detector.silent().stop_requested()) return current_;
  const size_t turn = turn_++;
  auto channel = dialer_.Dial(turn);
  if (!channel.ok()) return channel.status();
  current_ = std::make_shared<Connection>(*std::move(channel), turn);
  return current_;
}

}  // namespace holdfast::client
