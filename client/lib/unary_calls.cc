// SPDX-License-Identifier: Apache-2.0
#include "client/lib/unary_calls.h"

#include <algorithm>
#include <utility>

#include "absl/strings/cord.h"
#include "client/lib/convert.h"
#include "client/lib/stop.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

constexpr absl::string_view kAddressPayload = "holdfast/address";

// gRPC has several codes for a broken connection or a proxy's error.
absl::Status Normalized(const absl::Status& status) {
  const bool broke =
      ReasonOf(status) == Reason::kUnspecified &&
      (absl::IsInternal(status) || absl::IsUnknown(status) || absl::IsCancelled(status));
  return broke ? absl::UnavailableError(status.message()) : status;
}

}  // namespace

std::string AddressOf(const absl::Status& status) {
  return std::string(status.GetPayload(kAddressPayload).value_or(absl::Cord()));
}

UnaryCalls::Outcome UnaryCalls::Once(const Rpc& rpc, absl::Duration wait,
                                     const std::stop_token& stop, absl::Duration limit) {
  return Attempt(rpc,
                 {.response = wait + kResponseTimeout,
                  .total = limit,
                  .has_wait = wait > absl::ZeroDuration()},
                 stop);
}

UnaryCalls::Outcome UnaryCalls::Stream(const Rpc& rpc, absl::Duration timeout) {
  return Attempt(rpc, {.response = timeout}, closed_);
}

UnaryCalls::Outcome UnaryCalls::Attempt(const Rpc& rpc, const Timeouts& timeouts,
                                        const std::stop_token& stop) {
  if (stop.stop_requested()) return {.status = StoppedError()};
  const auto connection = Current();
  if (!connection.ok() && !dialer_.ever_dialed()) return {.status = connection.status()};
  // The options were valid at first: the files may be in the middle of a rotation.
  if (!connection.ok()) return {.status = absl::UnavailableError(connection.status().message())};
  Outcome outcome = Send(**connection, rpc, timeouts, stop);
  if (!IsOutage(outcome.status)) return outcome;
  if (stop.stop_requested()) {
    outcome.status = StoppedError();
    return outcome;
  }
  outcome.status.SetPayload(kAddressPayload, absl::Cord(dialer_.address((*connection)->turn)));
  const std::lock_guard lock(mutex_);
  if (current_ == *connection) current_ = nullptr;
  return outcome;
}

UnaryCalls::Outcome UnaryCalls::Send(Connection& connection, const Rpc& rpc,
                                     const Timeouts& timeouts, const std::stop_token& stop) {
  const BootTime start = MachineClock().Now();
  // An address that is silent must not use up a long wait.
  const auto state =
      AwaitConnection(*connection.channel,
                      std::min(dialer_.CallConnectTimeout(connection.turn), timeouts.total), stop);
  const bool ready = state == GRPC_CHANNEL_READY;
  if (ready) dialer_.NoteConnected();
  // After a failure the call returns at once, with the cause.
  if (!ready && state != GRPC_CHANNEL_TRANSIENT_FAILURE) {
    return {.status = absl::DeadlineExceededError("no response")};
  }
  const bool watched = timeouts.has_wait || dialer_.MayHaveAlternatives();
  const std::shared_ptr<void> watch = watched ? connection.detector.Watch() : nullptr;
  std::stop_source failed;
  const std::stop_callback on_failure(connection.detector.failed(), [&] {
    // With nowhere else to go, a call without a wait gives a stalled daemon its whole timeout.
    if (timeouts.has_wait || dialer_.PassLength() > 1) failed.request_stop();
  });
  const EitherStop abandon(stop, failed.get_token());
  const BootTime sent = MachineClock().Now();
  StoppableCall call(std::min(timeouts.response, timeouts.total - (sent - start)), abandon.token());
  absl::Status status = StatusOf(rpc(connection.stub, call.context), call.context);
  if (absl::IsCancelled(status) && failed.stop_requested())
    status = absl::DeadlineExceededError("no response");
  return {.status = Normalized(status),
          .reached = ready,
          .answered = status.ok() || ReasonOf(status) != Reason::kUnspecified,
          .sent = sent};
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
  if (current_ != nullptr && !current_->detector.failed().stop_requested()) return current_;
  const size_t turn = turn_++;
  auto channel = dialer_.Dial(turn);
  if (!channel.ok()) return channel.status();
  current_ = std::make_shared<Connection>(dialer_, *std::move(channel), turn);
  return current_;
}

}  // namespace holdfast::client
