// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/sessionless_acquire.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "client/cpp/failures.h"
#include "client/cpp/sessionless_handle.h"
#include "client/lib/convert.h"
#include "client/lib/process_metadata.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

// One acquire over all its attempts.
class SessionlessAcquire {
 public:
  SessionlessAcquire(std::shared_ptr<UnaryCalls> unary, v1::AcquireRequest request)
      : unary_(std::move(unary)), request_(std::move(request)) {
    BeginCommand();
  }

  const std::shared_ptr<SessionlessHandle>& handle() const { return handle_; }
  // Whether the command may have been granted without a response.
  bool unanswered() const { return unanswered_; }

  // Waits at the current daemon. If it succeeds, the handle is held.
  absl::Status Await(BootTime deadline, const std::stop_token& stop) {
    absl::Status status;
    for (bool again = true; again;) {
      const absl::Duration wait = deadline - MachineClock().Now();
      status = Send(std::clamp(wait, absl::ZeroDuration(), limits::kMaxWait), stop);
      again = IsBusy(status) && wait > limits::kMaxWait;
    }
    const bool arrived_expired = status.ok() && !handle_->Check().ok();
    if (arrived_expired) handle_->ReleaseUnless(stop).IgnoreError();  // its lease is all but over
    if (!arrived_expired && !HoldIsGone(status) && ReasonOf(status) != Reason::kCommandForgotten) {
      return status;
    }
    BeginCommand();
    return absl::UnavailableError("the grant expired before it arrived");
  }

  // Fetches a grant whose response was lost, and releases it. If that fails, the lease ends it.
  void Undo() {
    std::stop_source overdue;
    const std::jthread timer([&](const std::stop_token& done) {
      Pause(absl::FromChrono(unary_->options().connect_timeout), done);
      overdue.request_stop();
    });
    const std::stop_token stop = overdue.get_token();
    if (unary_->Retry([&] { return Send({}, stop); }, {}, stop).ok()) {
      handle_->ReleaseUnless(stop).IgnoreError();
    }
  }

 private:
  // Another daemon recognizes a repeated command only if it names the same owner.
  void BeginCommand() {
    request_.set_command_id(NewCommandId());
    request_.set_owner(NewCommandId());
    unanswered_ = false;
  }

  absl::Status Send(absl::Duration wait, const std::stop_token& stop) {
    *request_.mutable_wait() = ToMessage(wait);
    v1::AcquireResponse response;
    const auto rpc = [&](auto& stub, auto& context) {
      AddProcessMetadata(context, unary_->options().name);
      return stub.Acquire(&context, request_, &response);
    };
    const UnaryCalls::Outcome outcome = unary_->Once(rpc, wait, stop);
    unanswered_ |= outcome.reached && !outcome.answered;
    if (!outcome.status.ok()) return outcome.status;
    if (!response.has_grant()) {
      return BusyError(request_.key(), response.reason(), response.holders());
    }
    const v1::Grant& grant = response.grant();
    handle_ =
        std::make_shared<SessionlessHandle>(unary_,
                                            HoldName{grant.fencing_token(), grant.namespace_(),
                                                     grant.key(), grant.owner(), grant.hold_id()},
                                            HoldValidity(outcome.sent, TimesOf(grant)).until());
    return absl::OkStatus();
  }

  std::shared_ptr<UnaryCalls> unary_;
  v1::AcquireRequest request_;
  std::shared_ptr<SessionlessHandle> handle_;
  bool unanswered_ = false;
};

}  // namespace

absl::StatusOr<SessionlessLock> AcquireWithoutSession(const std::shared_ptr<UnaryCalls>& unary,
                                                      v1::AcquireRequest request,
                                                      absl::Duration wait,
                                                      const std::stop_token& stop) {
  UnaryCalls::Operation operation = unary->Begin();
  auto acquire = std::make_unique<SessionlessAcquire>(unary, std::move(request));
  const BootTime deadline = MachineClock().Now() + wait;
  absl::Status status = unary->Retry([&] { return acquire->Await(deadline, stop); }, wait, stop);
  if (status.ok()) return SessionlessLock(acquire->handle());
  if (acquire->unanswered()) {
    std::thread([acquire = std::move(acquire), operation = std::move(operation)]() mutable {
      acquire->Undo();
      // The client lives while its Close waits for the operation, so this thread never destroys it.
      acquire.reset();
      operation.reset();
    }).detach();
  }
  return status;
}

}  // namespace holdfast::client
