// SPDX-License-Identifier: Apache-2.0
#include "server/front/session_stream.h"

#include <google/protobuf/arena.h>

#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "server/codec/event_size.h"
#include "server/front/store_identity.h"
#include "server/process/log.h"
#include "src/base/features.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// A message is noticed a little after it came in, never before.
constexpr absl::Duration kNoticeDelay = absl::Seconds(1);

// One line for all that a session loses at once.
void LogLosses(absl::Span<const engine::Event> events, const std::string& session) {
  const engine::Lost* first = nullptr;
  size_t count = 0;
  for (const engine::Event& event : events) {
    const auto* lost = std::get_if<engine::Lost>(&event.body);
    if (lost == nullptr) continue;
    ++count;
    if (first == nullptr) first = lost;
  }
  if (first == nullptr) return;
  LogWarn("a session lost holds",
          {{"session", session},
           {"holds", absl::StrCat(count)},
           {"key", first->name.ToString()},
           {"owner", OwnerFingerprint(first->owner)},
           {"reason", v1::LossReason_Name(static_cast<int>(first->reason))}});
}

}  // namespace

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
      last_heard_ns_(front.clock->Now().nanos()),
      request_ids_(limits::kMaxRequestIdRanges) {}

bool SessionStream::Deliver(absl::Span<engine::Event> events) {
  LogLosses(events, session_id_);
  if (front_.access->has_policy()) AuditRefusals(events);
  std::unique_lock<std::mutex> lock(mutex_);
  bool opened = false;
  const bool connection_full = connection_->events->full();
  if (pending_.empty()) pending_.reserve(events.size());
  for (engine::Event& event : events) {
    if (const auto* end = std::get_if<engine::EndStream>(&event.body)) {
      if (!end_.has_value()) end_ = end->status;
      if (ReasonOf(end->status) == Reason::kSlowReader || unsent_bytes_ > front_.max_unsent_bytes)
        Cut(lock);
      break;
    }
    const bool answers = std::holds_alternative<engine::Reply>(event.body) ||
                         std::holds_alternative<engine::Pong>(event.body);
    if (answers && in_flight_ > 0) --in_flight_;
    if (finished_) continue;
    ++unsent_;
    if (connection_full || unsent_bytes_ > front_.max_unsent_bytes) LeaveOutDetails(event);
    unsent_bytes_ += EstimatedBytes(event);
    if (const auto* open = std::get_if<engine::SessionOpened>(&event.body)) {
      session_id_ = open->session_id;
      opened = true;
      pending_.insert(pending_.begin(),
                      std::move(event));  // before refusals of what came with `open`
    } else {
      pending_.push_back(std::move(event));
    }
  }
  if (!finished_) unsent_held_ = {connection_->events, unsent_bytes_};
  GiveUpOnSlowReader();
  if (opened) {
    lock.unlock();
    PostCommands(std::exchange(early_, Batch()));
    if (secret_.has_value()) {
      front_.loop->PostUnrefusable(
          {channel_, nullptr, {engine::Resumed{channel_}}, connection_->lane});
    }
    lock.lock();
    ReadOn();
  }
  const bool more = !end_.has_value();
  // News of a session that is being taken up follow `opened`.
  if (!session_id_.empty() || !more) Proceed(std::move(lock));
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
  if (finished_ || cut_) return;
  cutting_ = true;
  cut_ = true;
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
          {{"session", session_id_}});
  front_.loop->PostUnrefusable(
      {channel_, nullptr, {engine::SlowReader{channel_}}, connection_->lane});
}

void SessionStream::Refuse(uint64_t request_id, const absl::Status& status) {
  std::unique_lock<std::mutex> lock(mutex_);
  if (finished_) return;
  // In two steps: GCC 12 takes the unused space of the variant for an uninitialised read otherwise.
  engine::Event& event = pending_.emplace_back();
  event.channel = channel_;
  event.body = engine::Reply{request_id, status};
  ++unsent_;
  unsent_bytes_ += EstimatedBytes(event);
  unsent_held_ = {connection_->events, unsent_bytes_};
  GiveUpOnSlowReader();
  // Answers to what came with `open` follow `opened`.
  if (!session_id_.empty()) Proceed(std::move(lock));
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
  } else if (end_.has_value()) {
    finished_ = true;
    if (direct_ != nullptr) direct_->MarkEnded();
    lock.unlock();
    front_.access->Audit(principal(), connection_->peer.address, *end_);
    Finish(ToGrpcStatus(*end_, context()));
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
    v1::SessionEvent& to = *message.add_events();
    if (const auto* opened = std::get_if<engine::SessionOpened>(&event.body)) {
      to.mutable_opened()->set_direct(direct_ != nullptr);
      OpenedToMessage(front_, *opened, *to.mutable_opened());
      if (secret_.has_value()) to.mutable_opened()->set_resume_secret(secret_->Encode());
      if (detachable_) to.mutable_opened()->add_features(kDetachFeature);
      if (survives_breaks_) to.mutable_opened()->add_features(kResumeFeature);
    } else {
      ToMessage(event, to);
    }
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
    if (!end_.has_value()) end_ = absl::CancelledError();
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
  if (read_pending_ && enough_taken && !end_.has_value()) ReadOn();
}

void SessionStream::EndWith(const absl::Status& status) {
  std::unique_lock<std::mutex> lock(mutex_);
  if (!end_.has_value()) end_ = status;
  Proceed(std::move(lock));
}

void SessionStream::OnCancel() {
  PostClosed(HowItBroke());
  EndWith(absl::CancelledError());
}

void SessionStream::OnDone() {
  if (context().IsCancelled()) {
    connection_->NoteCancelled();
    PostClosed(HowItBroke());
  } else if (end_->ok()) {
    PostClosed(survives_breaks_ ? HowItBroke() : engine::StreamEnd::kFinished);
  } else if (ReasonOf(*end_) != Reason::kDraining) {
    // Our side ended it: that the status was sent does not mean that the client has read it. (Of a
    // drained daemon nothing more is given back: what its holders did not acknowledge has its
    // lease.)
    PostClosed(engine::StreamEnd::kFellSilent);
  }
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    unsent_held_.GiveBack();
    incoming_.Clear();  // the stream may still stand in a line with it
  }
  self_.reset();  // may be the end of this
}

engine::StreamEnd SessionStream::HowItBroke() const {
  const absl::Duration silence = front_.clock->Now() - BootTime::FromNanos(last_heard_ns_);
  if (cut_ || front_.behind_proxy) return engine::StreamEnd::kFellSilent;
  return silence < kKeepaliveTimeout - kNoticeDelay ? engine::StreamEnd::kByClient
                                                    : engine::StreamEnd::kTimedOut;
}

void SessionStream::PostClosed(engine::StreamEnd how) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (closed_) return;
    closed_ = true;
    if (direct_ != nullptr) direct_->MarkEnded();
  }
  front_.loop->PostUnrefusable(
      {channel_, nullptr, {engine::ChannelClosed{channel_, how}}, connection_->lane});
}

void OpenedToMessage(const Front& front, const engine::SessionOpened& opened,
                     v1::SessionOpened& to) {
  to.set_session_id(std::string(opened.session_id));
  to.set_daemon_id(front.daemon_id);
  to.set_store_id(front.store->Encode());
  ToMessage(opened.ttl, *to.mutable_ttl());
  ToMessage(opened.lease, *to.mutable_lease());
  ToMessage(opened.safety_margin, *to.mutable_safety_margin());
  ToMessage(limits::kMinLease, *to.mutable_min_lease());
  ToMessage(front.max_lease, *to.mutable_max_lease());
  ToMessage(limits::kMaxWait, *to.mutable_max_wait());
  if (front.default_max_hold != absl::InfiniteDuration()) {
    ToMessage(front.default_max_hold, *to.mutable_default_max_hold());
  }
  to.set_max_commands_per_message(limits::kMaxCommandsPerMessage);
  for (const engine::Grant& grant : opened.kept) ToMessage(grant, *to.add_kept());
  for (const engine::Lost& lost : opened.lost) ToMessage(lost, *to.add_lost());
  if (opened.ttl == absl::ZeroDuration() && !to.direct()) {
    to.add_warnings(
        "ttl is 0, so this session lives as long as its stream; a frozen or partitioned client "
        "keeps its locks until its connection breaks");
  }
}

}  // namespace holdfast::server
