// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/unary_call.h"

#include "server/codec/event_size.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

std::vector<engine::Grant> GrantsIn(const engine::Reply* reply) {
  if (reply == nullptr) return {};
  if (const auto* grant = std::get_if<engine::Grant>(&reply->result)) return {*grant};
  if (const auto* all = std::get_if<engine::AllGranted>(&reply->result)) return all->grants;
  return {};
}

}  // namespace

UnaryCall::UnaryCall(const Front& front, std::unique_ptr<UnaryTransport> transport, Encoder encode)
    : CallOver(std::move(transport)),
      front_(front),
      encode_(std::move(encode)),
      channel_(front.loop->NewChannel()),
      connection_(front.connections->Of(context())) {}

void UnaryCall::Send(absl::StatusOr<engine::Command> command) {
  if (!command.ok()) {
    end_ = End::kAnswered;
    return Fail(command.status());
  }
  if (!std::holds_alternative<engine::Inspect>(*command)) return Post(*std::move(command));
  const auto ask = [self = self_, command = *std::move(command)] {
    if (self->end_ != End::kNotYet) return;
    self->asked_ = {self->connection_->answers, self->connection_->reports.expected()};
    self->Post(command);
  };
  if (connection_->answers->Enter(ask)) ask();
}

void UnaryCall::Post(engine::Command command) {
  if (front_.loop->Post({channel_, shared_from_this(), {std::move(command)}, connection_->lane})) {
    return;
  }
  End expected = End::kNotYet;
  if (end_.compare_exchange_strong(expected, End::kAnswered)) Fail(QueueFull());
}

void UnaryCall::Fail(const absl::Status& status) {
  front_.access->Audit(principal(), connection_->peer.address, status);
  FinishWithError(ToGrpcStatus(status, context()));
}

bool UnaryCall::Deliver(absl::Span<engine::Event> events) {
  auto* end = std::get_if<engine::EndStream>(&events[0].body);
  auto* reply = std::get_if<engine::Reply>(&events[0].body);
  if (end == nullptr && reply == nullptr) return true;
  if (reply != nullptr && observer_) observer_(reply->result);
  const HeldBytes asked = std::move(asked_);
  std::vector<engine::Grant> grants = GrantsIn(reply);
  End expected = End::kNotYet;
  if (!end_.compare_exchange_strong(expected, End::kAnswered)) {
    // The call is over: of gRPC's things nothing may be touched any more.
    Undo(grants);
    return false;
  }
  granted_ = std::move(grants);
  if (end != nullptr) {
    Fail(end->status);
  } else if (const auto* failed = std::get_if<absl::Status>(&reply->result)) {
    Fail(*failed);
  } else {
    if (connection_->answers->full()) LeaveOutDetails(events[0]);
    const size_t bytes = EstimatedBytes(events[0]);
    if (std::holds_alternative<engine::InspectAnswer>(reply->result)) {
      connection_->reports.NoteSize(bytes);
    }
    if (bytes <= kLargeAnswerBytes) {
      AnswerWith(reply->result);
    } else {
      unread_ = {connection_->answers, bytes};
      front_.bulk->Post(connection_->lane, [self = self_, result = std::move(reply->result)] {
        self->AnswerWith(result);
      });
    }
  }
  return false;
}

void UnaryCall::AnswerWith(const Result& result) {
  const grpc::ByteBuffer answer = encode_(result);
  unread_ = {connection_->answers, answer.Length()};
  FinishWith(answer);
}

void UnaryCall::OnCancel() {
  End expected = End::kNotYet;
  if (!end_.compare_exchange_strong(expected, End::kCancelled)) return;
  front_.loop->PostUnrefusable(
      {channel_, nullptr, {engine::ChannelClosed{channel_}}, connection_->lane});
  FinishWithError(grpc::Status::CANCELLED);
}

void UnaryCall::OnDone() {
  const bool unheard = end_ == End::kAnswered && context().IsCancelled();
  if (unheard) Undo(granted_);
  if (context().IsCancelled()) connection_->NoteCancelled();
  unread_.GiveBack();
  self_.reset();  // may be the end of this
}

void UnaryCall::Undo(const std::vector<engine::Grant>& grants) {
  if (grants.empty()) return;
  const uint64_t channel = front_.loop->NewChannel();
  front_.loop->PostUnrefusable({channel, nullptr, {engine::Undo{grants}}, connection_->lane});
}

}  // namespace holdfast::server
