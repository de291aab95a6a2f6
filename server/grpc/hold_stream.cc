// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/hold_stream.h"

#include <algorithm>
#include <utility>

#include "server/codec/convert.h"
#include "server/codec/decode.h"
#include "server/grpc/call_status.h"
#include "src/base/status.h"

namespace holdfast::server {

std::shared_ptr<const LocalProcess> HoldStream::FindProcess(const ProcessClaim& claim) {
  return connection().DirectProcess(claim);
}

void HoldStream::WhenGone(std::function<void()> on_gone) { on_gone_ = std::move(on_gone); }

bool HoldStream::HasHungUp() const { return cancelled(); }

void HoldStream::Fail(const absl::Status& error) { End(ToGrpcStatus(error, context())); }

void HoldStream::Refuse(const engine::NotAcquired& refusal) {
  End(ToGrpcStatus(refusal, context()));
}

void HoldStream::Grant(const engine::Grant& grant, const LockHandle& handle, bool direct) {
  const Validity validity = ValidityOf(grant);
  validity_ = validity.elapsed + validity.remaining;
  v1::HoldResponse& response = Queue(v1::HOLD_EVENT_GRANTED);
  response.set_fencing_token(grant.token);
  response.set_handle(handle.Serialize());
  response.set_direct(direct);
  if (grant.max_hold_remaining.has_value())
    ToMessage(grant.waited + *grant.max_hold_remaining, *response.mutable_max_hold_end());
  Proceed();
}

void HoldStream::Extend(const Validity& validity) {
  validity_ = validity.elapsed + validity.remaining;
  if (!unsent_.empty() && unsent_.back().event() == v1::HOLD_EVENT_VALID) unsent_.pop_back();
  Queue(v1::HOLD_EVENT_VALID);
  Proceed();
}

void HoldStream::Drain(absl::Duration limit) {
  ToMessage(limit, *Queue(v1::HOLD_EVENT_DRAINING).mutable_drain_limit());
  Proceed();
}

void HoldStream::EndLost(LossReason reason) {
  validity_ = absl::ZeroDuration();
  Queue(v1::HOLD_EVENT_LOST).set_loss_reason(static_cast<v1::LossReason>(reason));
  End(ToGrpcStatus(holdfast::Fail(Reason::kLeaseExpired, "", DescribeLoss(reason)), context()));
}

void HoldStream::EndReleased() {
  validity_ = absl::ZeroDuration();
  Queue(v1::HOLD_EVENT_RELEASED);
  End(grpc::Status::OK);
}

void HoldStream::EndUnrenewed(const absl::Status& why) {
  const Reason reason = ReasonOf(why);
  Fail(reason == Reason::kUnspecified ? absl::Status(why.code(), kUnrenewedText)
                                      : holdfast::Fail(reason, "", kUnrenewedText));
}

void HoldStream::OnWriteDone(bool ok) {
  PostToLoop([this, ok] {
    writing_ = false;
    ok ? Proceed() : OnGone();
  });
}

void HoldStream::OnGone() {
  unsent_.clear();
  const std::function<void()> on_gone = std::exchange(on_gone_, nullptr);
  End(grpc::Status::CANCELLED);
  if (on_gone != nullptr) on_gone();
}

v1::HoldResponse& HoldStream::Queue(v1::HoldEvent event) {
  v1::HoldResponse& response = unsent_.emplace_back();
  response.set_event(event);
  ToMessage(std::max(validity_, absl::ZeroDuration()), *response.mutable_validity());
  return response;
}

void HoldStream::End(grpc::Status status) {
  on_gone_ = nullptr;
  if (!end_.has_value()) end_ = std::move(status);
  Proceed();
}

void HoldStream::Proceed() {
  if (writing_ || finished_) return;
  if (!unsent_.empty()) {
    writing_ = true;
    StartWrite(Encode(unsent_.front()));
    unsent_.pop_front();
  } else if (end_.has_value()) {
    finished_ = true;
    Finish(*end_);
  }
}

}  // namespace holdfast::server
