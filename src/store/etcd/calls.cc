// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/calls.h"

#include <grpc/support/time.h>

#include <algorithm>

#include "src/store/etcd/verdict.h"
#include "src/store/reconnector.h"

namespace holdfast::etcd {
namespace {

constexpr int kMaxLogins = 2;  // for one call
constexpr absl::Duration kSlowFor = absl::Minutes(1);
constexpr absl::Duration kLeaderTimeout = absl::Seconds(1);  // plus two round trips

}  // namespace

void Calls::Call::Cancel() {
  if (in_flight) context->TryCancel();
}

void Calls::Call::OnDone(bool /*ok*/) {
  in_flight = false;
  if (calls == nullptr) return completions->Drop(this);
  calls->OnComplete(this);
}

Calls::Calls(std::shared_ptr<grpc::Channel> channel, Completions* completions, Login login,
             const Clock* clock, OnBroken on_broken)
    : channel_(std::move(channel)),
      completions_(completions),
      login_(std::move(login)),
      clock_(clock),
      on_broken_(std::move(on_broken)) {
  if (has_login()) LogIn();
}

Calls::Call* Calls::Take(std::unique_ptr<Call> call) {
  call->calls = this;
  call->completions = completions_;
  Call* const taken = call.get();
  completions_->Keep(std::move(call));
  return taken;
}

void Calls::SendWaiting() {
  while (!logging_in_ && !waiting_.empty() && in_flight_.size() < kMaxInFlight) {
    Call* const next = waiting_.front();
    waiting_.pop_front();
    Send(next);
  }
}

void Calls::Send(Call* call) {
  call->in_flight = true;
  call->sent = clock_->Now();
  in_flight_.insert(call);
  call->Begin();
}

std::optional<BootTime> Calls::WaitingSince() const {
  std::optional<BootTime> oldest;
  for (const Call* const call : in_flight_) {
    if (!call->forwarded) oldest = std::min(oldest.value_or(call->sent), call->sent);
  }
  return oldest;
}

void Calls::Prepare(Call* call) const {
  call->context.emplace();
  AddTokenTo(&*call->context);
  if (!call->forwarded) return;
  const absl::Duration timeout = kLeaderTimeout + 2 * last_round_trip_;
  call->context->set_deadline(gpr_time_from_nanos(absl::ToInt64Nanoseconds(timeout), GPR_TIMESPAN));
}

void Calls::AddTokenTo(grpc::ClientContext* context) const {
  if (!token_.empty()) context->AddMetadata("token", token_);
}

void Calls::OnComplete(Call* call) {
  const Verdict verdict = VerdictOn(call->status);
  if (verdict == Verdict::kUnknown && !call->forwarded) return on_broken_(call->status);
  if (cluster_id_ != 0 && call->cluster_id() != 0 && call->cluster_id() != cluster_id_) {
    return on_broken_({grpc::StatusCode::UNAVAILABLE, "the response came from another cluster"});
  }
  in_flight_.erase(call);
  if (!call->forwarded) {
    last_response_at_ = clock_->Now();
    last_round_trip_ = last_response_at_ - call->sent;
    if (last_round_trip_ > kSlowResponse) slow_until_ = last_response_at_ + kSlowFor;
  }
  if (verdict == Verdict::kTokenRefused && has_login() && call->refused_tokens++ < kMaxLogins) {
    waiting_.push_front(call);
    return LogIn();
  }
  call->calls = nullptr;
  completions_->Drop(call);
  SendWaiting();
  call->Deliver(call->status);
}

void Calls::RenewToken(std::function<void()> fn) {
  on_token_.push_back(std::move(fn));
  LogIn();
}

void Calls::LogIn() {
  if (std::exchange(logging_in_, true)) return;
  token_.clear();
  rpc::AuthenticateRequest request;
  request.set_name(login_.user);
  request.set_password(login_.password);
  auto call = std::make_unique<CallOf<rpc::AuthenticateRequest, rpc::AuthenticateResponse>>(
      kAuthenticate.path, std::move(request),
      [this](const grpc::Status& status, rpc::AuthenticateResponse& response) {
        // A password is harmless if authentication is disabled.
        const bool needless = status.error_message() == "etcdserver: authentication is not enabled";
        if (!status.ok() && !needless) {
          if (VerdictOn(status) != Verdict::kUnknown) on_broken_(status);
          return;
        }
        token_ = response.token();
        logging_in_ = false;
        SendWaiting();
        for (const auto& fn : std::exchange(on_token_, {})) fn();
      });
  Send(Take(std::move(call)));
}

std::vector<Calls::Call*> Calls::TakeAll() {
  std::vector<Call*> all(in_flight_.begin(), in_flight_.end());
  all.insert(all.end(), waiting_.begin(), waiting_.end());
  in_flight_.clear();
  waiting_.clear();
  on_token_.clear();
  for (Call* const call : all) {
    call->calls = nullptr;
    if (call->in_flight) {
      call->Cancel();
    } else {
      completions_->Drop(call);
    }
  }
  return all;
}

void Calls::Fail(const grpc::Status& why) {
  // The calls are not freed before the end of this loop iteration.
  for (Call* const call : TakeAll()) call->Deliver(why);
}

void Calls::Abandon() { TakeAll(); }

}  // namespace holdfast::etcd
