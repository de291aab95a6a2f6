// SPDX-License-Identifier: Apache-2.0
//
// The reading half of a session's stream.
#include <google/protobuf/arena.h>

#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "server/front/caller_info.h"
#include "server/front/session_stream.h"
#include "server/front/store_identity.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr uint32_t kProtocol = 1;
constexpr int kMaxFeatures = 32;
constexpr size_t kMaxFeatureBytes = 64;

absl::Status Invalid(absl::string_view field, absl::string_view rule) {
  return Fail(Reason::kInvalidField, field, absl::StrCat(field, " ", rule));
}

absl::Status CheckOpen(const v1::SessionOpen& open) {
  if (open.protocol() != kProtocol) {
    return Invalid("protocol", absl::StrCat("must be ", kProtocol, ", not ", open.protocol()));
  }
  if (open.features_size() > kMaxFeatures) {
    return Invalid("features", absl::StrCat("must have a length of at most ", kMaxFeatures));
  }
  for (const std::string& feature : open.features()) {
    const absl::Status status = CheckText(feature, "features", kMaxFeatureBytes);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

// A hold is reclaimed only into the store that granted it. A reclaim also raises the store's token
// counter, so a client must not be able to name a token from the future.
void RestrictReclaims(const Front& front, absl::string_view store_id, engine::OpenSession& open) {
  constexpr int64_t kMaxClockSkewMs = 60'000;
  const bool same_store = front.store->Matches(store_id);
  const int64_t max_token =
      (front.wall_clock->UnixMillis() + kMaxClockSkewMs - limits::kTokenEpochUnixMillis) *
      limits::kTokensPerMilli;
  open.from_other_store = !same_store && !store_id.empty();
  for (engine::KnownHold& hold : open.known) {
    if (hold.valid.has_value() && (!same_store || hold.valid->token > max_token))
      hold.valid->token = 0;
  }
}

// Each command is made where it is returned: it is much to move.
absl::StatusOr<engine::Command> Convert(v1::SessionCommand& command, engine::CommandHead head,
                                        const std::string& ns) {
  switch (command.command_case()) {
    case v1::SessionCommand::kAcquire:
      return ToAcquire(std::move(*command.mutable_acquire()), std::move(head), ns);
    case v1::SessionCommand::kRenew:
      return ToRenew(std::move(*command.mutable_renew()), std::move(head), ns);
    case v1::SessionCommand::kRelease:
      return ToRelease(std::move(*command.mutable_release()), std::move(head), ns);
    case v1::SessionCommand::kFeed:
      return engine::Feed{std::move(head), std::move(*command.mutable_feed()->mutable_hold_id())};
    case v1::SessionCommand::kLostAck:
      return engine::LostAck{std::move(head),
                             std::move(*command.mutable_lost_ack()->mutable_hold_id())};
    case v1::SessionCommand::kPing:
      return engine::Ping{std::move(head)};
    case v1::SessionCommand::kDetach:
      return engine::Detach{std::move(head)};
    case v1::SessionCommand::kAcquireAll:
      return ToAcquireAll(std::move(*command.mutable_acquire_all()), std::move(head), ns);
    case v1::SessionCommand::kCancel:
      return engine::Cancel{{head.reply_to.channel, command.cancel().cancelled_request_id()}};
    case v1::SessionCommand::COMMAND_NOT_SET:
      break;
  }
  return Invalid("command", "must be set");
}

}  // namespace

void SessionStream::OnReadDone(bool ok) {
  if (!ok) {
    if (HasEnded()) return;  // by our side, which is no word of the client's
    // A half-close, or a connection that broke. Where the second would be no word of the client's,
    // or no end of its session, OnDone knows which it was.
    if (HowItBroke() == engine::StreamEnd::kByClient && (detachable_ || !secret_.has_value())) {
      PostClosed(engine::StreamEnd::kByClient);
    }
    return EndWith(absl::OkStatus());
  }
  if (HasEnded()) return;
  connection_->NoteRequest(incoming_);
  incoming_bytes_ = incoming_.Length();
  received_ = front_.clock->Now();
  last_heard_ns_ = received_.nanos();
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

bool SessionStream::HasEnded() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return end_.has_value();
}

void SessionStream::TakeMessage() {
  grpc::ByteBuffer received;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (end_.has_value()) return;
    received.Swap(&incoming_);
  }
  const bool opening = !open_seen_;
  bool posted = false;
  const absl::Status status = OnMessage(received, posted);
  if (!status.ok()) return EndWith(status);
  // The first read after `open` is begun when the session is there.
  if (opening || posted) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  ReadOn();
}

void SessionStream::ReadOn() {
  if (finished_) return;
  read_pending_ = unsent_bytes_ > front_.max_unsent_bytes;
  if (!read_pending_) StartRead(&incoming_);
}

absl::Status SessionStream::OnMessage(grpc::ByteBuffer& received, bool& posted) {
  google::protobuf::Arena arena;
  v1::SessionRequest& message = *v1::SessionRequest::default_instance().New(&arena);
  std::vector<BadCommand> bad;
  absl::Status status = DecodeSession(received, message, bad);
  const size_t bytes = received.Length();
  received.Clear();
  if (!status.ok()) return status;
  if (static_cast<size_t>(message.commands_size()) + bad.size() > limits::kMaxCommandsPerMessage) {
    return Invalid("commands", absl::StrCat("must have at most ", limits::kMaxCommandsPerMessage,
                                            " entries in one message"));
  }
  const bool opening = !open_seen_;
  if (opening != message.has_open()) {
    return Invalid("open", opening ? "must be set in the first message of a stream"
                                   : "must be set only in the first message of a stream");
  }
  if (opening && message.close()) return Invalid("close", "must not be set together with open");
  Batch batch = TakeCommands(message, bad, bytes);
  if (!opening) {
    if (std::exchange(unconfirmed_, false)) {
      front_.loop->PostUnrefusable(
          {channel_, nullptr, {engine::ConfirmResume{channel_}}, connection_->lane});
    }
    batch.tell_taken = true;
    posted = PostCommands(std::move(batch));
    if (message.close()) {
      PostClosed(engine::StreamEnd::kFinished);
      EndWith(absl::OkStatus());
    }
    return absl::OkStatus();
  }
  open_seen_ = true;
  early_ = std::move(batch);
  return OnOpen(message);
}

absl::Status SessionStream::OnOpen(v1::SessionRequest& message) {
  absl::Status status = CheckOpen(message.open());
  if (!status.ok()) return status;
  ResumeSecret secret;
  if (message.open().has_resume()) {
    const v1::SessionResume& resume = message.open().resume();
    const std::optional<ResumeSecret> given =
        ReadResumeSecret(resume.resume_secret(), resume.session_id());
    if (!given.has_value()) {
      return Fail(Reason::kSessionNotFound, "resume",
                  "no session matches this id and secret; open a new one");
    }
    if (front_.access->has_policy() && !given->MayBeUsedBy(principal_)) {
      return Fail(
          Reason::kPermissionDenied, "resume.session_id",
          absl::StrCat("resume.session_id belongs to an identity other than '", principal_, "'"));
    }
    secret = *given;
  }
  const ProcessClaim claim = ClaimOf(message.open().process());
  const std::string store_id = message.open().resume().store_id();
  absl::StatusOr<engine::OpenSession> open = ToOpenSession(
      std::move(*message.mutable_open()),
      engine::CommandHead{
          {channel_, 0}, principal_, received_, connection_->lane, principal().credential},
      front_.default_namespace);
  if (!open.ok()) return open.status();
  if (open->resumable()) {
    detachable_ = open->detachable;
    open->earlier_epoch = secret.epoch;
    unconfirmed_ = open->resume;
    secret_ = secret.random.empty() ? NewResumeSecret(principal().name) : secret.Next();
    open->session_id = secret_->SessionId();
    open->epoch = secret_->epoch;
  }
  open->peer = connection_->peer.address;
  if (open->resume) RestrictReclaims(front_, store_id, *open);
  std::shared_ptr<const LocalProcess> process;
  if (open->survives_breaks && !front_.behind_proxy) process = connection_->DirectProcess(claim);
  const std::lock_guard<std::mutex> lock(mutex_);
  // Of a stream that is over nobody would end the session.
  if (closed_ || finished_) return absl::CancelledError();
  survives_breaks_ = open->survives_breaks;
  if (process != nullptr)
    direct_ = std::make_shared<DirectStream>(std::move(process), front_.clock);
  open->direct = direct_;
  open->client =
      SessionClientOf(front_, *connection_, HeadersOf(context()), principal_, open->client_name);
  return front_.loop->Post({channel_, self_, {*std::move(open)}, connection_->lane})
             ? absl::OkStatus()
             : QueueFull();
}

Batch SessionStream::TakeCommands(v1::SessionRequest& message, const std::vector<BadCommand>& bad,
                                  size_t bytes) {
  Batch batch{channel_, nullptr, {}, connection_->lane};
  for (const BadCommand& command : bad) {
    const absl::Status used = CheckRequestId(command.request_id);
    Refuse(command.request_id, used.ok() ? command.status : used);
  }
  batch.commands.reserve(static_cast<size_t>(message.commands_size()));
  for (v1::SessionCommand& command : *message.mutable_commands()) {
    const uint64_t request_id = command.request_id();
    absl::Status status = CheckRequestId(request_id);
    if (status.ok()) {
      absl::StatusOr<engine::Command> converted = ToCommand(command);
      if (converted.ok()) {
        batch.commands.push_back(*std::move(converted));
        continue;
      }
      status = converted.status();
    }
    Refuse(request_id, status);
  }
  batch.held = {connection_->queued, bytes + batch.commands.size() * sizeof(engine::Command)};
  return batch;
}

absl::Status SessionStream::CheckRequestId(uint64_t request_id) {
  if (request_id == 0) return Invalid("request_id", "must not be 0");
  switch (request_ids_.Add(request_id)) {
    case IdRanges::Added::kNew:
      return absl::OkStatus();
    case IdRanges::Added::kKnown:
      return Invalid("request_id",
                     absl::StrCat("must not be used twice in a stream: ", request_id));
    case IdRanges::Added::kFull:
      break;
  }
  return Fail(Reason::kLimitReached, "request_id",
              "this stream's request ids leave too many gaps; use consecutive ids");
}

absl::StatusOr<engine::Command> SessionStream::ToCommand(v1::SessionCommand& command) {
  const auto count = [this] {
    const std::lock_guard<std::mutex> lock(mutex_);
    return in_flight_ < limits::kMaxInFlightPerSession ? ++in_flight_ : 0;
  };
  const bool is_answered = command.command_case() != v1::SessionCommand::kCancel;
  engine::CommandHead head{
      {channel_, command.request_id()}, principal_, received_, connection_->lane};
  // The session stands for the credential. An anonymous caller's is only named in denials.
  if (!principal().credential.empty() && principal_ == engine::kAnonymous)
    head.credential = principal().credential;
  absl::StatusOr<engine::Command> converted =
      Convert(command, std::move(head), front_.default_namespace);
  if (converted.ok() && is_answered && count() == 0) {
    converted = Fail(Reason::kLimitReached, "in_flight",
                     absl::StrCat("a stream may have at most ", limits::kMaxInFlightPerSession,
                                  " commands in flight"));
  }
  return converted;
}

template <typename Command>
void SessionStream::NameItsOwn(Command& command) const {
  // So that a command that arrives after the session's end cannot become a bare lease.
  if (command.session_id.empty()) command.session_id = session_id_;
  // So that a grant whose answer was lost is found again, whichever daemon is asked.
  if (secret_.has_value() && command.owner.empty() && !command.command_id.empty()) {
    command.owner = secret_->OwnerOf(command.command_id);
  }
}

bool SessionStream::PostCommands(Batch batch) {
  if (batch.commands.empty()) return false;
  std::vector<uint64_t> ids;
  for (engine::Command& command : batch.commands) {
    if (auto* acquire = std::get_if<engine::Acquire>(&command)) NameItsOwn(*acquire);
    if (auto* all = std::get_if<engine::AcquireAll>(&command)) NameItsOwn(*all);
    std::visit(
        [&ids](const auto& c) {
          if constexpr (requires { c.head; }) ids.push_back(c.head.reply_to.request_id);
        },
        command);
  }
  if (front_.loop->Post(std::move(batch))) return true;
  for (const uint64_t id : ids) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      --in_flight_;
    }
    Refuse(id, QueueFull());
  }
  return false;
}

}  // namespace holdfast::server
