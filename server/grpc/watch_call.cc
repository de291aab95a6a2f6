// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/watch_call.h"

#include <vector>

#include "holdfast/v1/lock.pb.h"
#include "server/codec/convert.h"
#include "server/codec/decode.h"
#include "server/codec/event_size.h"

namespace holdfast::server {

void WatchCall::Start(const Front& front, std::unique_ptr<WriterTransport> transport) {
  std::shared_ptr<WatchCall> call(new WatchCall(front, std::move(transport)));
  call->self_ = call;
  call->Begin();
}

WatchCall::WatchCall(const Front& front, std::unique_ptr<WriterTransport> transport)
    : CallOver(std::move(transport)),
      front_(front),
      channel_(front.loop->NewChannel()),
      connection_(front.connections->Of(context())) {}

void WatchCall::Begin() {
  connection_->NoteRequest(request());
  const std::lock_guard<std::mutex> lock(mutex_);
  v1::WatchRequest message;
  if (absl::Status status = Decode(request(), message); !status.ok()) {
    end_ = std::move(status);
    return Proceed();
  }
  engine::Watch watch;
  watch.head = HeadFor(front_, *connection_, principal(), channel_);
  watch.ns = NamespaceOr(message.namespace_(), front_.default_namespace);
  watch.prefix = message.prefix();
  watch.exact = message.exact();
  if (!front_.loop->Post({channel_, self_, {std::move(watch)}, connection_->lane}))
    end_ = QueueFull();
  Proceed();
}

bool WatchCall::Deliver(absl::Span<engine::Event> events) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (engine::Event& event : events) Take(event);
  if (!posted_ && !writing_ && !finished_) {
    // A write takes its time, and there may be many who watch.
    posted_ = true;
    front_.bulk->Post(connection_->lane, [self = self_] {
      const std::lock_guard<std::mutex> proceeding(self->mutex_);
      self->posted_ = false;
      self->Proceed();
    });
  }
  return !end_.has_value();
}

void WatchCall::Take(engine::Event& event) {
  if (end_.has_value()) return;
  if (auto* watched = std::get_if<engine::Watched>(&event.body)) {
    const size_t bytes = EstimatedBytes(event);
    if (pending_bytes_ + bytes > front_.max_unsent_bytes) {
      pending_.clear();
      pending_.push_back({});  // some were missed
      pending_bytes_ = 0;
    }
    pending_.push_back({std::move(*watched), bytes});
    pending_bytes_ += bytes;
  } else if (auto* end = std::get_if<engine::EndStream>(&event.body)) {
    end_ = end->status;
  } else if (auto* reply = std::get_if<engine::Reply>(&event.body)) {
    begins_ = std::holds_alternative<engine::WatchBegan>(reply->result);
    if (auto* failed = std::get_if<absl::Status>(&reply->result)) end_ = *failed;
  }
}

void WatchCall::Proceed() {
  if (writing_ || finished_) return;
  if (end_.has_value()) {
    finished_ = true;
    front_.access->Audit(principal(), connection_->peer.address, *end_);
    Finish(ToGrpcStatus(*end_, context()));
  } else if (begins_ || !pending_.empty()) {
    writing_ = true;
    // The first response is empty, even if events have already arrived.
    outgoing_ = std::exchange(begins_, false) ? grpc::ByteBuffer(nullptr, 0) : NextMessage();
    StartWrite(outgoing_);
  }
}

grpc::ByteBuffer WatchCall::NextMessage() {
  std::vector<grpc::Slice> events;
  for (size_t bytes = 0; !pending_.empty() && bytes < kMaxAnswerBytes; pending_.pop_front()) {
    events.push_back(front_.news->Of(pending_.front().watched.news));
    pending_bytes_ -= pending_.front().bytes;
    bytes += events.back().size();
  }
  return {events.data(), events.size()};
}

void WatchCall::OnWriteDone(bool ok) {
  const std::lock_guard<std::mutex> lock(mutex_);
  writing_ = false;
  if (!ok && !end_.has_value()) end_ = absl::CancelledError();
  Proceed();
}

void WatchCall::OnCancel() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!end_.has_value()) end_ = absl::CancelledError();
  Proceed();
}

void WatchCall::OnDone() {
  if (context().IsCancelled()) connection_->NoteCancelled();
  front_.loop->PostUnrefusable(
      {channel_, nullptr, {engine::ChannelClosed{channel_}}, connection_->lane});
  self_.reset();  // may be the end of this
}

}  // namespace holdfast::server
