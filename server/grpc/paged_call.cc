// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/paged_call.h"

#include "server/codec/event_size.h"
#include "src/base/status.h"

namespace holdfast::server {

void PagedCall::Start(const Front& front, std::unique_ptr<WriterTransport> transport,
                      absl::StatusOr<std::unique_ptr<Listing>> listing) {
  std::shared_ptr<PagedCall> call(new PagedCall(front, std::move(transport)));
  call->self_ = call;
  call->connection_->NoteRequest(call->request());
  call->Begin(std::move(listing));
}

PagedCall::PagedCall(const Front& front, std::unique_ptr<WriterTransport> transport)
    : CallOver(std::move(transport)),
      front_(front),
      channel_(front.loop->NewChannel()),
      connection_(front.connections->Of(context())) {}

void PagedCall::Begin(absl::StatusOr<std::unique_ptr<Listing>> listing) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!listing.ok()) return End(listing.status());
  listing_ = *std::move(listing);
  Proceed();
}

void PagedCall::Proceed() {
  state_ = State::kWaiting;
  page_.GiveBack();
  const auto resume = [self = self_] {
    const std::lock_guard<std::mutex> lock(self->mutex_);
    if (self->state_ == State::kWaiting) self->Ask();
  };
  if (connection_->pages->Enter(resume)) Ask();
}

void PagedCall::Ask() {
  state_ = State::kAsking;
  page_ = {connection_->pages, kMaxAnswerBytes};  // more or less, until it is there
  if (!front_.loop->Post({channel_,
                          self_,
                          {listing_->Ask(HeadFor(front_, *connection_, principal(), channel_))},
                          connection_->lane})) {
    End(QueueFull());
  }
}

bool PagedCall::Deliver(absl::Span<engine::Event> events) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (engine::Event& event : events) {
    if (auto* end = std::get_if<engine::EndStream>(&event.body)) {
      end_ = end->status;
      if (state_ != State::kWriting) End(*end_);
    } else if (auto* reply = std::get_if<engine::Reply>(&event.body);
               reply != nullptr && state_ == State::kAsking) {
      page_ = {connection_->pages, EstimatedBytes(event)};
      if (listing_->Take(reply->result)) {
        state_ = State::kWriting;
        front_.bulk->Post(connection_->lane, [self = self_] {
          const std::lock_guard<std::mutex> lock(self->mutex_);
          self->WriteNext();
        });
      } else if (auto* failed = std::get_if<absl::Status>(&reply->result)) {
        End(*failed);
      }
    }
  }
  return state_ != State::kFinished;
}

void PagedCall::WriteNext() {
  if (end_.has_value()) return End(*end_);
  if (context().IsCancelled()) return End(absl::CancelledError());
  std::optional<grpc::ByteBuffer> message = listing_->NextMessage();
  if (!message.has_value()) return listing_->complete() ? End(absl::OkStatus()) : Proceed();
  outgoing_ = *std::move(message);
  state_ = State::kWriting;
  StartWrite(outgoing_);
}

void PagedCall::OnWriteDone(bool ok) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (ok) return WriteNext();
  End(absl::CancelledError());
}

void PagedCall::OnCancel() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (state_ == State::kWaiting) End(absl::CancelledError());
}

void PagedCall::End(const absl::Status& status) {
  if (state_ == State::kFinished) return;
  state_ = State::kFinished;
  page_.GiveBack();
  front_.access->Audit(principal(), connection_->peer.address, status);
  Finish(ToGrpcStatus(status, context()));
}

void PagedCall::OnDone() {
  if (context().IsCancelled()) connection_->NoteCancelled();
  front_.loop->PostUnrefusable(
      {channel_, nullptr, {engine::ChannelClosed{channel_}}, connection_->lane});
  self_.reset();  // may be the end of this
}

}  // namespace holdfast::server
