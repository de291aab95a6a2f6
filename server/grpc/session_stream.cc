// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/session_stream.h"

#include <google/protobuf/arena.h>

#include "absl/strings/str_cat.h"
#include "server/codec/decode.h"
#include "server/codec/event_size.h"
#include "server/front/caller_info.h"
#include "server/front/store_identity.h"
#include "server/process/log.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
void SessionStream::Start(const Front& front, std::unique_ptr<SessionTransport> transport) {
  std::shared_ptr<SessionStream> stream(new SessionStream(front, std::move(transport)));
  stream->self_ = stream;
  stream->SendInitialMetadata();  // some clients wait for it
  stream->StartRead(&stream->incoming_);
}

SessionStream::SessionStream(const Front& front, std::unique_ptr<SessionTransport> transport)
    : CallOver(std::move(transport)),
      front_(front),
      channel_(front.loop->NewChannel()),
      connection_(front.connections->Of(context())),
      principal_(principal().name.empty() ? connection_->principal : principal().name),
      handshake_(
          &front, this,
          {channel_, connection_->lane, principal_, principal().name, principal().credential},
          front.clock->Now()) {}

std::string SessionStream::StoreId() const { return front_.store->Encode(); }

bool SessionStream::IsSameStore(absl::string_view store_id) const {
  return front_.store->Matches(store_id);
}

std::shared_ptr<const engine::DirectPeer> SessionStream::WatchProcess(
    const v1::ClientProcess& process) {
  if (std::shared_ptr<const LocalProcess> local = connection_->DirectProcess(ClaimOf(process))) {
    direct_ = std::make_shared<DirectStream>(std::move(local), front_.clock);
  }
  return direct_;
}

void SessionStream::DescribeClient(engine::OpenSession& open) {
  open.peer = connection_->peer.address;
  open.client =
      SessionClientOf(front_, *connection_, HeadersOf(context()), principal_, open.client_name);
}

bool SessionStream::Apply(Handshake::Effects&& effects, HeldBytes held, bool tell_taken) {
  QueueEvents(absl::MakeSpan(effects.events));
  QueueEvents(effects.forwarded);
  if (direct_ != nullptr && handshake_.channel_closed()) direct_->MarkEnded();
  PostUnrefusable(effects.before);
  bool posted = false;
  if (!effects.commands.empty()) {
    posted = front_.loop->Post({channel_, has_sink_ ? nullptr : self_, std::move(effects.commands),
                                connection_->lane, std::move(held), tell_taken});
    has_sink_ = has_sink_ || posted;
    if (!posted) Apply(handshake_.OnQueueFull(effects.awaited, QueueFull()));
  }
  PostUnrefusable(effects.after);
  return posted && tell_taken;
}

void SessionStream::QueueEvents(absl::Span<engine::Event> events) {
  if (events.empty() || finished_) return;
  const bool connection_full = connection_->events->full();
  if (pending_.empty()) pending_.reserve(events.size());
  for (engine::Event& event : events) {
    if (connection_full || unsent_bytes_ > front_.max_unsent_bytes) LeaveOutDetails(event);
    unsent_bytes_ += EstimatedBytes(event);
    pending_.push_back(std::move(event));
  }
  unsent_ += events.size();
  unsent_held_ = {connection_->events, unsent_bytes_};
  GiveUpOnSlowReader();
}

void SessionStream::PostUnrefusable(std::vector<engine::Command>& commands) {
  for (engine::Command& command : commands) {
    front_.loop->PostUnrefusable({channel_, nullptr, {std::move(command)}, connection_->lane});
  }
}

void SessionStream::OnReadDone(bool ok) {
  const BootTime now = front_.clock->Now();
  std::unique_lock<std::mutex> lock(mutex_);
  if (handshake_.end().has_value()) return;
  if (!ok) {
    Apply(handshake_.OnReadEnd(now));
    return Proceed(std::move(lock));
  }
  handshake_.NoteHeard(now);
  lock.unlock();
  connection_->NoteRequest(incoming_);
  incoming_bytes_ = incoming_.Length();
  received_ = now;
  if (connection_->events->Enter([self = self_] { self->QueueMessage(); })) QueueMessage();
}

void SessionStream::QueueMessage() {
  const auto take = [self = shared_from_this()] { self->TakeWhereItBelongs(); };
  if (connection_->queued->Enter(take)) TakeWhereItBelongs();
}

void SessionStream::TakeWhereItBelongs() {
  if (incoming_bytes_ <= kLargeRequestBytes) return TakeMessage();
  front_.bulk->Post(connection_->lane, [self = shared_from_this()] { self->TakeMessage(); });
}

void SessionStream::TakeMessage() {
  grpc::ByteBuffer received;
  std::unique_lock<std::mutex> lock(mutex_);
  if (handshake_.end().has_value()) return;
  received.Swap(&incoming_);
  lock.unlock();

  google::protobuf::Arena arena;
  v1::SessionRequest& message = *v1::SessionRequest::default_instance().New(&arena);
  std::vector<BadCommand> bad;
  const absl::Status parsed = DecodeSession(received, message, bad);
  received.Clear();
  if (!parsed.ok()) {
    lock.lock();
    Apply(handshake_.End(parsed));
    return Proceed(std::move(lock));
  }
  Handshake::Request request = handshake_.Decode(message, bad, received_);
  HeldBytes held(connection_->queued,
                 incoming_bytes_ + request.decoded.commands.size() * sizeof(engine::Command));

  lock.lock();
  Handshake::Effects effects = handshake_.OnRequest(std::move(request));
  if (handshake_.is_opening()) {
    // Deliver() reads on when the session is open.
    early_held_ = std::move(held);
    Apply(std::move(effects));
  } else if (!Apply(std::move(effects), std::move(held), /*tell_taken=*/true) &&
             !handshake_.end().has_value()) {
    ReadOn();
  }
  Proceed(std::move(lock));
}

void SessionStream::ReadOn() {
  if (finished_) return;
  read_pending_ = unsent_bytes_ > front_.max_unsent_bytes;
  if (!read_pending_) StartRead(&incoming_);
}

bool SessionStream::Deliver(absl::Span<engine::Event> events) {
  if (front_.access->has_policy()) AuditRefusals(events);
  std::unique_lock<std::mutex> lock(mutex_);
  const bool was_opening = handshake_.is_opening();
  Handshake::Effects effects = handshake_.OnEvents(events);
  const bool opened = was_opening && !handshake_.is_opening();
  const std::optional<absl::Status> end = effects.engine_end;
  Apply(std::move(effects), opened ? std::move(early_held_) : HeldBytes());
  if (end.has_value() &&
      (ReasonOf(*end) == Reason::kSlowReader || unsent_bytes_ > front_.max_unsent_bytes)) {
    Cut(lock);
  }
  if (opened) ReadOn();
  const bool more = !handshake_.end().has_value();
  Proceed(std::move(lock));
  return more;
}

void SessionStream::AuditRefusals(absl::Span<const engine::Event> events) {
  for (const engine::Event& event : events) {
    const auto* reply = std::get_if<engine::Reply>(&event.body);
    const auto* status = reply == nullptr ? nullptr : std::get_if<absl::Status>(&reply->result);
    if (status != nullptr) front_.access->Audit(principal(), connection_->peer.address, *status);
  }
}

// Only now is more read: gRPC tells the client that there is room again, which would cost him a
// wake-up before his answer.
void SessionStream::OnTaken() {
  const std::lock_guard<std::mutex> lock(mutex_);
  ReadOn();
}

void SessionStream::Cut(std::unique_lock<std::mutex>& lock) {
  unsent_ -= pending_.size();
  pending_ = {};
  if (finished_ || handshake_.was_cut()) return;
  cutting_ = true;
  handshake_.NoteCut();
  if (direct_ != nullptr) direct_->MarkEnded();
  lock.unlock();  // gRPC may call back from within
  context().TryCancel();
  lock.lock();
  cutting_ = false;
}

void SessionStream::GiveUpOnSlowReader() {
  if (unsent_ <= limits::kMaxPendingEventsPerSession || slow_) return;
  slow_ = true;
  LogWarn("a session was ended because its client does not read its events",
          {{"session", std::string(handshake_.session_id())}});
  front_.loop->PostUnrefusable(
      {channel_, nullptr, {engine::SlowReader{channel_}}, connection_->lane});
}

void SessionStream::Proceed(std::unique_lock<std::mutex> lock) {
  if (writing_ || finished_ || cutting_) return;
  if (sending_.empty()) sending_ = std::exchange(pending_, {});
  if (!sending_.empty()) {
    writing_ = true;
    const bool large = unsent_bytes_ > kLargeMessageBytes;
    lock.unlock();
    if (!large) return Write();
    front_.bulk->Post(connection_->lane, [self = shared_from_this()] { self->Write(); });
  } else if (handshake_.end().has_value()) {
    const absl::Status end = *handshake_.end();
    finished_ = true;
    if (direct_ != nullptr) direct_->MarkEnded();
    lock.unlock();
    front_.access->Audit(principal(), connection_->peer.address, end);
    Finish(ToGrpcStatus(end, context()));
  }
}

void SessionStream::Write() {
  outgoing_ = NextMessage();
  StartWrite(outgoing_);
}

grpc::ByteBuffer SessionStream::NextMessage() {
  google::protobuf::Arena arena;
  v1::SessionResponse& message = *v1::SessionResponse::default_instance().New(&arena);
  while (sent_ < sending_.size() && writing_bytes_ < kMaxAnswerBytes) {
    engine::Event& event = sending_[sent_++];
    writing_bytes_ += EstimatedBytes(event);
    handshake_.Encode(event, *message.add_events());
    event.body = engine::Pong();  // what is in the message need not be kept twice
  }
  return Encode(message);
}

void SessionStream::OnWriteDone(bool ok) {
  std::unique_lock<std::mutex> lock(mutex_);
  writing_ = false;
  outgoing_.Clear();
  if (!ok) {
    // The stream is broken: nothing can be written any more.
    Apply(handshake_.End(absl::CancelledError()));
    sent_ = sending_.size();
    pending_.clear();
  }
  if (sent_ == sending_.size()) {
    sending_ = {};  // an idle stream keeps no memory
    sent_ = 0;
  }
  unsent_ = pending_.size() + (sending_.size() - sent_);
  unsent_bytes_ -= std::exchange(writing_bytes_, 0);
  if (unsent_ == 0) unsent_bytes_ = 0;
  unsent_held_ = {connection_->events, unsent_bytes_};
  ReadOnIfDue();
  Proceed(std::move(lock));
}

void SessionStream::ReadOnIfDue() {
  const bool enough_taken = unsent_bytes_ <= front_.max_unsent_bytes / 2;
  if (read_pending_ && enough_taken && !handshake_.end().has_value()) ReadOn();
}

void SessionStream::OnCancel() {
  std::unique_lock<std::mutex> lock(mutex_);
  Apply(handshake_.OnCancel(front_.clock->Now()));
  Proceed(std::move(lock));
}

void SessionStream::OnDone() {
  const bool cancelled = context().IsCancelled();
  if (cancelled) connection_->NoteCancelled();
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    Apply(handshake_.OnDone(cancelled, front_.clock->Now()));
    unsent_held_.GiveBack();
    incoming_.Clear();  // the stream may still stand in a line with it
  }
  self_.reset();  // may be the end of this
}

}  // namespace holdfast::server
