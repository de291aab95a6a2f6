// SPDX-License-Identifier: Apache-2.0
//
// The response stream of LockService.Hold.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "holdfast/v1/lock.pb.h"
#include "server/grpc/looped_call.h"
#include "server/hold/responders.h"

namespace holdfast::server {

// A client that does not read has at most one response of each kind waiting here.
class HoldStream final : public LoopedCall<WriterTransport>, public HoldResponder {
 public:
  HoldStream(const Front& front, CallLoop& loop, std::unique_ptr<WriterTransport> transport)
      : LoopedCall(front, loop, std::move(transport)) {}

  std::shared_ptr<const LocalProcess> FindProcess(const ProcessClaim& claim) override;
  void WhenGone(std::function<void()> on_gone) override;
  bool HasHungUp() const override;

  void Fail(const absl::Status& error) override;
  void Refuse(const engine::NotAcquired& refusal) override;
  void Grant(const engine::Grant& grant, const LockHandle& handle, bool direct) override;
  void Extend(const Validity& validity) override;
  void Drain(absl::Duration limit) override;
  void EndLost(LossReason reason) override;
  void EndReleased() override;
  void EndUnrenewed(const absl::Status& why) override;

 private:
  void OnWriteDone(bool ok) override;
  void OnGone() override;

  // Appends a response with the current validity.
  v1::HoldResponse& Queue(v1::HoldEvent event);
  void End(grpc::Status status);
  // Starts the next write, or finishes the call, unless a write is under way.
  void Proceed();

  std::function<void()> on_gone_;
  absl::Duration validity_;
  std::deque<v1::HoldResponse> unsent_;
  std::optional<grpc::Status> end_;  // follows `unsent_`
  bool writing_ = false;
  bool finished_ = false;
};

}  // namespace holdfast::server
