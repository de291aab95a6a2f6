// SPDX-License-Identifier: Apache-2.0
#include "server/session/handshake.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "server/config/connection_limits.h"
#include "src/base/features.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr uint32_t kProtocol = 1;
constexpr int kMaxFeatures = 32;
constexpr size_t kMaxFeatureBytes = 64;
constexpr int64_t kMaxClockSkewMs = 60'000;
// The keepalive timer starts when a message arrives, which can be a little before we see it.
constexpr absl::Duration kNoticeDelay = absl::Seconds(1);

absl::Status CheckOpen(const v1::SessionOpen& open) {
  if (open.protocol() != kProtocol) {
    return InvalidField("protocol", absl::StrCat("must be ", kProtocol, ", not ", open.protocol()));
  }
  if (open.features_size() > kMaxFeatures) {
    return InvalidField("features", absl::StrCat("must have a length of at most ", kMaxFeatures));
  }
  for (const std::string& feature : open.features()) {
    absl::Status status = CheckText(feature, "features", kMaxFeatureBytes);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

engine::CommandHead HeadOfCommands(const StreamCaller& caller) {
  engine::CommandHead head{{caller.channel, 0}, caller.principal, {}, caller.connection};
  // The session vouches for the credential. Only denials of anonymous callers need to name it.
  if (caller.principal == engine::kAnonymous) head.credential = caller.credential;
  return head;
}

bool IsResponse(const engine::Event& event) {
  return std::holds_alternative<engine::Reply>(event.body) ||
         std::holds_alternative<engine::Pong>(event.body);
}

void MoveAll(std::vector<engine::Event>& from, std::vector<engine::Event>& to) {
  std::ranges::move(from, std::back_inserter(to));
  from.clear();
}

}  // namespace

Handshake::Handshake(const HandshakeOptions* options, HandshakeHost* host, StreamCaller caller,
                     BootTime now)
    : options_(*options),
      host_(*host),
      caller_(std::move(caller)),
      decoder_(HeadOfCommands(caller_), options->default_namespace),
      last_heard_(now) {}

Handshake::Request Handshake::Decode(v1::SessionRequest& message, absl::Span<const BadCommand> bad,
                                     BootTime received) {
  Request request;
  request.received = received;
  request.message = &message;
  if (static_cast<size_t>(message.commands_size()) + bad.size() > limits::kMaxCommandsPerMessage) {
    request.status =
        InvalidField("commands", absl::StrCat("must have at most ", limits::kMaxCommandsPerMessage,
                                              " entries in one message"));
  } else if (!message.has_probe()) {
    decoder_.Decode(message, bad, received, request.decoded);
  }
  return request;
}

Handshake::Effects Handshake::OnRequest(Request&& request) {
  Effects effects;
  // In particular no `open`: nothing would end the session of a stream that is already over.
  if (end_.has_value() || channel_closed_) return effects;
  if (request.status.ok()) request.status = CheckPosition(*request.message);
  if (!request.status.ok()) {
    EndWith(std::move(request.status), effects);
    return effects;
  }
  if (request.message->has_probe()) {
    state_ = State::kProbed;
    const v1::Probe& probe = request.message->probe();
    const SharedText ns =
        probe.namespace_().empty() ? options_.default_namespace : SharedText(probe.namespace_());
    const bool other_store = !probe.store_id().empty() && !host_.IsSameStore(probe.store_id());
    effects.commands.emplace_back(
        engine::Probe{caller_.channel, {ns, probe.key()}, caller_.principal, other_store});
    return effects;
  }
  DecodedCommands& decoded = request.decoded;
  LimitInFlight(decoded);
  if (request.message->has_open()) {
    state_ = State::kOpening;
    early_ = std::make_unique<Early>(Early{std::move(decoded.commands), std::move(decoded.awaited),
                                           std::move(decoded.refusals)});
    absl::Status status = Open(*request.message->mutable_open(), request.received, effects);
    if (!status.ok()) EndWith(std::move(status), effects);
    return effects;
  }
  if (state_ == State::kUnconfirmed) {
    state_ = State::kOpen;
    effects.before.emplace_back(engine::ConfirmResume{caller_.channel});
  }
  effects.events = std::move(decoded.refusals);
  effects.commands = std::move(decoded.commands);
  effects.awaited = std::move(decoded.awaited);
  if (request.message->close()) {
    // A client that can resume repeats an unconfirmed `close`, so the engine has the last word.
    channel_closed_ = true;
    effects.after.emplace_back(
        engine::ChannelClosed{caller_.channel, engine::StreamEnd::kFinished, survives_breaks_});
    if (!survives_breaks_) EndWith(absl::OkStatus(), effects);
  }
  return effects;
}

absl::Status Handshake::CheckPosition(const v1::SessionRequest& message) const {
  if (message.has_probe()) {
    if (state_ == State::kNew && !message.has_open() && !message.close()) return absl::OkStatus();
    return InvalidField("probe", "must be in the first message of a stream, without open or close");
  }
  const bool first = state_ == State::kNew || state_ == State::kProbed;
  if (first != message.has_open()) {
    return InvalidField("open", first ? "must be set in the first message of a stream"
                                      : "must be set only in the first message of a stream");
  }
  if (first && message.close()) return InvalidField("close", "must not be set together with open");
  return absl::OkStatus();
}

void Handshake::LimitInFlight(DecodedCommands& decoded) {
  const size_t room = limits::kMaxInFlightPerSession - in_flight_;
  if (decoded.awaited.size() > room) {
    const absl::Status full =
        Fail(Reason::kLimitReached, "in_flight",
             absl::StrCat("a stream may have at most ", limits::kMaxInFlightPerSession,
                          " commands in flight"));
    for (size_t i = room; i < decoded.awaited.size(); ++i) {
      decoded.refusals.push_back(Refusal(caller_.channel, decoded.awaited[i], full));
    }
    decoded.awaited.resize(room);
    Commands admitted;
    size_t awaited = 0;
    for (engine::Command& command : decoded.commands) {
      if (std::holds_alternative<engine::Cancel>(command) || ++awaited <= room) {
        admitted.push_back(std::move(command));
      }
    }
    decoded.commands = std::move(admitted);
  }
  in_flight_ += decoded.awaited.size();
}

absl::Status Handshake::Open(v1::SessionOpen& message, BootTime received, Effects& effects) {
  if (absl::Status status = CheckOpen(message); !status.ok()) return status;
  std::optional<ResumeSecret> presented;
  if (message.has_resume()) {
    absl::StatusOr<ResumeSecret> secret = SecretOf(message.resume());
    if (!secret.ok()) return secret.status();
    presented = *std::move(secret);
  }
  const v1::ClientProcess process = message.process();
  const std::string store_id = message.resume().store_id();
  absl::StatusOr<engine::OpenSession> open = ToOpenSession(
      std::move(message),
      {{caller_.channel, 0}, caller_.principal, received, caller_.connection, caller_.credential},
      options_.default_namespace);
  if (!open.ok()) return open.status();

  if (open->resumable()) {
    secret_ = presented.has_value() ? presented->Next(host_.Ids())
                                    : NewResumeSecret(host_.Ids(), caller_.identity);
    open->session_id = secret_->SessionId();
    open->earlier_epoch = presented.has_value() ? presented->epoch : 0;
    open->epoch = secret_->epoch;
    resumes_ = open->resume;
  }
  if (open->resume) RestrictReclaims(store_id, *open);
  if (open->survives_breaks && !options_.behind_proxy) open->direct = host_.WatchProcess(process);
  host_.DescribeClient(*open);
  detachable_ = open->detachable;
  survives_breaks_ = open->survives_breaks;
  ends_with_stream_ = !open->survives_breaks && open->reconnect_grace == absl::ZeroDuration() &&
                      !options_.behind_proxy;
  reports_health_ = open->reports_health;
  releases_at_exit_ = open->releases_at_exit;
  direct_ = open->direct != nullptr;
  effects.commands.emplace_back(*std::move(open));
  return absl::OkStatus();
}

absl::StatusOr<ResumeSecret> Handshake::SecretOf(const v1::SessionResume& resume) const {
  std::optional<ResumeSecret> secret =
      ReadResumeSecret(resume.resume_secret(), resume.session_id());
  if (!secret.has_value()) {
    return Fail(Reason::kSessionNotFound, "resume",
                "no session matches this id and secret; open a new one");
  }
  if (host_.HasPolicy() && !secret->MayBeUsedBy(caller_.principal)) {
    return Fail(Reason::kPermissionDenied, "resume.session_id",
                absl::StrCat("resume.session_id belongs to an identity other than '",
                             caller_.principal, "'"));
  }
  return *std::move(secret);
}

// A hold is reclaimed only into the store that granted it. A reclaim also raises the store's token
// counter, so a client must not be able to name a token from the future.
void Handshake::RestrictReclaims(absl::string_view store_id, engine::OpenSession& open) const {
  const bool same_store = host_.IsSameStore(store_id);
  const int64_t max_token = (host_.UnixMillis() + kMaxClockSkewMs - limits::kTokenEpochUnixMillis) *
                            limits::kTokensPerMilli;
  open.from_other_store = !same_store && !store_id.empty();
  for (engine::KnownHold& hold : open.known) {
    if (hold.valid.has_value() && (!same_store || hold.valid->token > max_token)) {
      hold.valid->token = 0;
    }
  }
}

Handshake::Effects Handshake::OnEvents(absl::Span<engine::Event> events) {
  Effects effects;
  size_t begin = 0;
  size_t end = 0;
  for (; end < events.size(); ++end) {
    engine::Event& event = events[end];
    if (const auto* last = std::get_if<engine::EndStream>(&event.body)) {
      effects.engine_end = last->status;
      EndWith(last->status, effects);
      break;
    }
    if (IsResponse(event) && in_flight_ > 0) --in_flight_;
    if (state_ != State::kOpening) continue;
    begin = end + 1;
    if (std::holds_alternative<engine::SessionOpened>(event.body)) {
      OnOpened(std::move(event), effects);
    } else if (std::holds_alternative<engine::Health>(event.body)) {
      effects.events.push_back(std::move(event));
    } else {
      early_->events.push_back(std::move(event));
    }
  }
  effects.forwarded = events.subspan(begin, end - begin);
  return effects;
}

void Handshake::OnOpened(engine::Event&& opened, Effects& effects) {
  state_ = resumes_ ? State::kUnconfirmed : State::kOpen;
  session_id_ = std::get<engine::SessionOpened>(opened.body).session_id;
  const std::unique_ptr<Early> early = std::move(early_);
  effects.events.push_back(std::move(opened));
  MoveAll(early->events, effects.events);
  decoder_.BindToSession(session_id_, secret_.has_value() ? &*secret_ : nullptr, early->commands);
  effects.commands = std::move(early->commands);
  effects.awaited = std::move(early->awaited);
  if (secret_.has_value()) effects.after.emplace_back(engine::Resumed{caller_.channel});
}

Handshake::Effects Handshake::OnQueueFull(const RequestIds& awaited, const absl::Status& status) {
  if (state_ == State::kOpening || state_ == State::kProbed) return End(status);
  Effects effects;
  in_flight_ -= awaited.size();
  for (const uint64_t id : awaited) effects.events.push_back(Refusal(caller_.channel, id, status));
  return effects;
}

Handshake::Effects Handshake::OnReadEnd(BootTime now) {
  Effects effects;
  if (end_.has_value() || channel_closed_) return effects;  // it is no word from the client then
  // A half-close and a break look alike here. Report it now only if the engine treats them alike,
  // and otherwise in OnDone, which knows the difference.
  if (HowItBroke(now) == engine::StreamEnd::kByClient && (detachable_ || !secret_.has_value())) {
    CloseChannel(engine::StreamEnd::kByClient, effects);
  }
  EndWith(absl::OkStatus(), effects);
  return effects;
}

Handshake::Effects Handshake::OnCancel(BootTime now) {
  Effects effects;
  CloseChannel(HowItBroke(now), effects);
  EndWith(absl::CancelledError(), effects);
  return effects;
}

Handshake::Effects Handshake::OnDone(bool cancelled, BootTime now) {
  Effects effects;
  if (cancelled || !end_.has_value()) {
    CloseChannel(HowItBroke(now), effects);
  } else if (end_->ok()) {
    // With the "resume" feature a half-close is a break: proxies turn cancellations into them.
    CloseChannel(survives_breaks_ ? HowItBroke(now) : engine::StreamEnd::kFinished, effects);
  } else if (ReasonOf(*end_) != Reason::kDraining) {
    // The status was sent, but the client may not have read it. A drained daemon releases nothing
    // more: holds whose loss was not acknowledged keep their leases.
    CloseChannel(engine::StreamEnd::kFellSilent, effects);
  }
  return effects;
}

Handshake::Effects Handshake::End(absl::Status status) {
  Effects effects;
  EndWith(std::move(status), effects);
  return effects;
}

void Handshake::EndWith(absl::Status status, Effects& effects) {
  if (!end_.has_value()) end_ = std::move(status);
  if (early_ != nullptr) MoveAll(early_->events, effects.events);
}

void Handshake::CloseChannel(engine::StreamEnd how, Effects& effects) {
  if (std::exchange(channel_closed_, true)) return;
  effects.after.emplace_back(engine::ChannelClosed{caller_.channel, how});
}

// gRPC reports a connection that the peer closed just like one that our keepalive gave up on. Only
// the time since the last message tells them apart.
engine::StreamEnd Handshake::HowItBroke(BootTime now) const {
  if (cut_ || options_.behind_proxy) return engine::StreamEnd::kFellSilent;
  return now - last_heard_ < kKeepaliveTimeout - kNoticeDelay ? engine::StreamEnd::kByClient
                                                              : engine::StreamEnd::kTimedOut;
}

void Handshake::Encode(const engine::Event& event, v1::SessionEvent& to) const {
  if (const auto* opened = std::get_if<engine::SessionOpened>(&event.body)) {
    EncodeOpened(*opened, *to.mutable_opened());
  } else {
    ToMessage(event, to);
    if (to.has_health()) to.mutable_health()->set_daemon_id(options_.daemon_id);
  }
}

void Handshake::EncodeOpened(const engine::SessionOpened& opened, v1::SessionOpened& to) const {
  to.set_session_id(std::string(opened.session_id));
  to.set_daemon_id(options_.daemon_id);
  to.set_store_id(host_.StoreId());
  to.set_direct(direct_);
  if (secret_.has_value()) to.set_resume_secret(secret_->Encode());
  if (detachable_) to.add_features(kDetachFeature);
  if (survives_breaks_) to.add_features(kResumeFeature);
  if (reports_health_) to.add_features(kHealthFeature);
  if (releases_at_exit_) to.add_features(kReleaseAtExitFeature);
  ToMessage(opened.ttl, *to.mutable_ttl());
  ToMessage(opened.lease, *to.mutable_lease());
  ToMessage(opened.safety_margin, *to.mutable_safety_margin());
  ToMessage(limits::kMinLease, *to.mutable_min_lease());
  ToMessage(options_.max_lease, *to.mutable_max_lease());
  ToMessage(limits::kMaxWait, *to.mutable_max_wait());
  if (options_.default_max_hold != absl::InfiniteDuration()) {
    ToMessage(options_.default_max_hold, *to.mutable_default_max_hold());
  }
  to.set_max_commands_per_message(limits::kMaxCommandsPerMessage);
  for (const engine::Grant& grant : opened.kept) ToMessage(grant, *to.add_kept());
  for (const engine::Lost& lost : opened.lost) ToMessage(lost, *to.add_lost());
  if (opened.ttl == absl::ZeroDuration() && !direct_) {
    to.add_warnings(
        "ttl is 0, so this session lives as long as its stream; a frozen or partitioned client "
        "keeps its locks until its connection breaks");
  }
  if (ends_with_stream_) {
    to.add_warnings(
        "this session has no \"resume\" feature, so its locks are released as soon as the daemon "
        "sees its stream drop; if the client notices later, as behind a tunnel or proxy, a key has "
        "two holders until the client's validity ends");
  }
}

}  // namespace holdfast::server
