// SPDX-License-Identifier: Apache-2.0
#include "client/lib/sessionless_acquire.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "client/lib/convert.h"
#include "client/lib/process_metadata.h"
#include "client/lib/sessionless_hold.h"
#include "client/lib/stop.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

using Response = SessionlessAcquire::Response;

grpc::Status Invoke(v1::LockService::Stub& stub, grpc::ClientContext& context,
                    const v1::AcquireRequest& request, Response& response) {
  return stub.Acquire(&context, request, &response.emplace<v1::AcquireResponse>());
}

grpc::Status Invoke(v1::LockService::Stub& stub, grpc::ClientContext& context,
                    const v1::AcquireAllRequest& request, Response& response) {
  return stub.AcquireAll(&context, request, &response.emplace<v1::AcquireAllResponse>());
}

std::vector<v1::Grant> GrantsIn(const Response& response) {
  if (const auto* const all = std::get_if<v1::AcquireAllResponse>(&response)) {
    return {all->grants().begin(), all->grants().end()};
  }
  const auto& one = std::get<v1::AcquireResponse>(response);
  return one.has_grant() ? std::vector{one.grant()} : std::vector<v1::Grant>();
}

bool WaitExpired(const Response& response) {
  return std::visit([](const auto& each) { return each.reason(); }, response) ==
         v1::NOT_ACQUIRED_REASON_WAIT_EXPIRED;
}

}  // namespace

SessionlessAcquire::SessionlessAcquire(UnaryCalls& calls, Request request, std::string client_name)
    : calls_(calls),
      request_(std::move(request)),
      client_name_(std::move(client_name)),
      has_own_owner_(std::visit([](const auto& each) { return !each.owner().empty(); }, request_)) {
  BeginCommand();
}

absl::StatusOr<Response> SessionlessAcquire::Run(absl::Duration wait, const RetryPolicy& policy,
                                                 const std::stop_token& stop) {
  const BootTime deadline = MachineClock().Now() + wait;
  absl::Status status =
      calls_.dialer().Retry([&] { return Attempt(deadline, stop); }, policy, stop);
  if (!status.ok()) return status;
  return response_;
}

BootTime SessionlessAcquire::valid_until() const {
  BootTime until = BootTime::Infinite();
  for (const v1::Grant& grant : grants_) {
    until = std::min(until, HoldValidity(sent_, TimesOf(grant)).until());
  }
  return until;
}

void SessionlessAcquire::Undo(const RetryPolicy& policy) {
  std::stop_source overdue;
  const std::jthread timer([&](const std::stop_token& done) {
    Pause(calls_.dialer().options().connect_timeout, done);
    overdue.request_stop();
  });
  const std::stop_token stop = overdue.get_token();
  if (unanswered_) {
    calls_.dialer().Retry([&] { return Send({}, stop); }, policy, stop).IgnoreError();
  }
  ReleaseGrants(policy, stop);
}

void SessionlessAcquire::BeginCommand() {
  std::visit(
      [&](auto& request) {
        request.set_command_id(NewCommandId());
        if (!has_own_owner_) request.set_owner(NewCommandId());
      },
      request_);
  unanswered_ = false;
}

absl::Status SessionlessAcquire::Attempt(BootTime deadline, const std::stop_token& stop) {
  absl::Status status;
  for (bool again = true; again;) {
    const absl::Duration wait = deadline - MachineClock().Now();
    status = Send(std::clamp(wait, absl::ZeroDuration(), limits::kMaxWait), stop);
    again = status.ok() && WaitExpired(response_) && wait > limits::kMaxWait;
  }
  const bool arrived_expired = valid_until() <= MachineClock().Now();
  if (arrived_expired) ReleaseGrants(calls_.dialer().DefaultPolicy(), stop);
  if (!arrived_expired && !HoldIsGone(status) && ReasonOf(status) != Reason::kCommandForgotten) {
    return status;
  }
  BeginCommand();
  return absl::UnavailableError("the grant expired before it arrived");
}

absl::Status SessionlessAcquire::Send(absl::Duration wait, const std::stop_token& stop) {
  std::visit([&](auto& request) { *request.mutable_wait() = ToMessage(wait); }, request_);
  const auto rpc = [&](v1::LockService::Stub& stub, grpc::ClientContext& context) {
    AddProcessMetadata(context, client_name_);
    return std::visit(
        [&](const auto& request) { return Invoke(stub, context, request, response_); }, request_);
  };
  const UnaryCalls::Outcome outcome = calls_.Once(rpc, wait, stop);
  unanswered_ |= outcome.reached && !outcome.answered;
  if (!outcome.status.ok()) return outcome.status;
  grants_ = GrantsIn(response_);
  sent_ = outcome.sent;
  if (!grants_.empty()) unanswered_ = false;
  return absl::OkStatus();
}

void SessionlessAcquire::ReleaseGrants(const RetryPolicy& policy, const std::stop_token& stop) {
  for (const v1::Grant& grant : std::exchange(grants_, {})) {
    ReleaseHold(calls_, RequestAbout<v1::ReleaseRequest>(grant), policy, stop).IgnoreError();
  }
}

}  // namespace holdfast::client
