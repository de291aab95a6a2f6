// SPDX-License-Identifier: Apache-2.0
#include "client/lib/session_machine.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "client/lib/convert.h"
#include "client/lib/transport_failure.h"
#include "src/base/durations.h"
#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

using EventKind = SessionEvent::Kind;

constexpr uint32_t kProtocol = 1;
// A tick that is this late shows that the process was stalled.
constexpr absl::Duration kStallThreshold = absl::Milliseconds(250);
// A stream that reached neither of these does not reset the backoff.
constexpr absl::Duration kHealthyStreamAge = absl::Seconds(1);
constexpr uint64_t kHealthyStreamMessages = 100;
// How long the daemon may take to confirm a `close`.
constexpr absl::Duration kCloseTimeout = absl::Seconds(1);
constexpr absl::Duration kCloseCheckInterval = absl::Milliseconds(50);
// A shorter delay of a pong starts probes, but is not worth a message to the application.
constexpr absl::Duration kMinReportedSilence = absl::Seconds(1);
constexpr absl::Duration kCommandPingInterval = absl::Seconds(10);
// Enough to resume at a daemon that is running.
constexpr absl::Duration kQuickResume = absl::Seconds(1);
// Enough to leave an impaired daemon for one that is running.
constexpr absl::Duration kQuickMove = absl::Seconds(2);

absl::Status BeingClosed() { return Fail(Reason::kCancelled, "", "the session is being closed"); }

// A daemon gives a reason when it ends a stream.
bool IsFromDaemon(const absl::Status& end) {
  return end.ok() || ReasonOf(end) != Reason::kUnspecified;
}

// RESOURCE_EXHAUSTED is how gRPC itself drops a stream with an oversized message.
bool IsTransportError(const absl::Status& end) {
  return !IsFromDaemon(end) && !absl::IsResourceExhausted(end);
}

// Whether the status is about the session itself, so that no other attempt can succeed.
bool EndsSession(const absl::Status& end) {
  switch (ReasonOf(end)) {
    case Reason::kInvalidField:
    case Reason::kUnsupported:
    case Reason::kSessionNotFound:
    case Reason::kSessionExpired:
    case Reason::kSessionClosed:
    case Reason::kTakenOver:
      return true;
    default:
      return false;
  }
}

std::string DescribeEnd(const absl::Status& end) {
  if (end.ok()) return "the daemon ended the session";
  if (IsFromDaemon(end)) return std::string(end.message());
  return absl::StrCat("the connection to the daemon ended: ", end.message());
}

struct NewGrant {
  const v1::Grant* grant;
  HoldTerms terms;
};

template <typename Request>
HoldTerms TermsOf(const Request& request, uint32_t limit, absl::Duration default_max_hold) {
  return {.limit = limit,
          .feed = FromMessage(request.feed()),
          .lease = FromMessage(request.lease()),
          .min_hold = FromMessage(request.min_hold()),
          .note = request.note(),
          .default_max_hold = request.has_max_hold() ? absl::ZeroDuration() : default_max_hold};
}

std::vector<NewGrant> GrantsOf(const v1::SessionCommand& command, const v1::SessionReply& reply,
                               absl::Duration default_max_hold) {
  std::vector<NewGrant> grants;
  if (reply.has_acquire() && reply.acquire().has_grant()) {
    const v1::AcquireRequest& one = command.acquire();
    grants.push_back({&reply.acquire().grant(), TermsOf(one, one.limit(), default_max_hold)});
  }
  const v1::AcquireAllRequest& all = command.acquire_all();
  const int count = std::min(reply.acquire_all().grants_size(), all.keys_size());
  for (int i = 0; i < count; ++i) {
    grants.push_back(
        {&reply.acquire_all().grants(i), TermsOf(all, all.keys(i).limit(), default_max_hold)});
  }
  return grants;
}

void SetError(Reason reason, absl::string_view message, v1::SessionReply& reply) {
  v1::Error& error = *reply.mutable_error();
  error.set_code(static_cast<int>(CodeOf(reason)));
  error.set_reason(static_cast<v1::ErrorReason>(reason));
  error.set_message(std::string(message));
}

// After a resume, a release may find that it has run already, or that the hold has ended since.
void AllowForLostReply(v1::SessionReply& reply) {
  const Reason reason = static_cast<Reason>(reply.error().reason());
  if (reason != Reason::kNotOwner && reason != Reason::kLeaseExpired) return;
  SetError(Reason::kCommandForgotten,
           "the hold ended with this release or earlier; the first response was lost", reply);
}

}  // namespace

v1::SessionCommand ReleaseOf(const v1::KnownHold& hold) {
  v1::SessionCommand command;
  v1::ReleaseRequest& release = *command.mutable_release();
  release.set_namespace_(hold.namespace_());
  release.set_key(hold.key());
  release.set_owner(hold.owner());
  release.set_hold_id(hold.hold_id());
  return command;
}

SessionMachine::SessionMachine(Options options, const Backoff::Random& random)
    : options_(std::move(options)),
      selector_(random, &effects_),
      commands_(options_.command_id_prefix) {}

// ---- Commands

absl::Status SessionMachine::Admit(const v1::SessionCommand& command, BootTime now) const {
  if (over() || closing_ == Closing::kDelivering) {
    return end_status_.ok() ? absl::UnavailableError("the session has ended") : end_status_;
  }
  if (closing_ != Closing::kNo && HasMinHold(command)) return BeingClosed();
  if (IsAcquire(command) && state_ == State::kOpen && stream_.going_away && !CanResume(now)) {
    return Fail(Reason::kDraining, "", "the connection is being closed");
  }
  return absl::OkStatus();
}

absl::Status SessionMachine::WhyFutile(const v1::SessionCommand& command, BootTime begun,
                                       BootTime now) const {
  if (closing_ != Closing::kNo && HasMinHold(command)) return BeingClosed();
  if (over()) return Admit(command, now);
  if (IsAcquire(command) && holds_->session_over()) {
    return absl::UnavailableError("the session ended while the command was waiting");
  }
  if (!moving() || (IsAcquire(command) && now < failover_end_)) return absl::OkStatus();
  const absl::Duration away_timeout = options_.away_timeout.value_or(
      IsAcquire(command) && !has_grace() ? kQuickResume : absl::InfiniteDuration());
  if (now - begun < std::max(WaitOf(command), away_timeout)) return absl::OkStatus();
  return NoResponseError(
      absl::StrCat("the daemon did not respond to a command within ",
                   DurationText(absl::Floor(now - begun, absl::Milliseconds(100)))));
}

const SessionMachine::Pending& SessionMachine::Submit(v1::SessionCommand command, BootTime now) {
  if (command.has_release()) {
    command.mutable_release()->set_nested(holds_->OnRelease(command.release().hold_id()));
  }
  if (command.has_lost_ack()) holds_->OnLostAck(command.lost_ack().hold_id());
  return *commands_.Find(commands_.Begin(std::move(command), now));
}

v1::SessionReply SessionMachine::TakeReply(const Pending& pending) {
  const uint64_t request_id = pending.command.request_id();
  v1::SessionReply reply = std::move(commands_.Find(request_id)->reply).value();
  commands_.Forget(request_id);
  --unread_replies_;
  return reply;
}

void SessionMachine::Abandon(const Pending& pending, BootTime now) {
  if (over()) return;
  SendCommands(now);  // an unsent command would leave a gap in the request ids
  const uint64_t request_id = pending.command.request_id();
  // A resume repeats the acquire without its wait instead.
  if (!commands_.GiveUp(request_id) || state_ == State::kAway) return;
  v1::SessionCommand cancel;
  cancel.set_request_id(commands_.NewRequestId());
  cancel.mutable_cancel()->set_cancelled_request_id(request_id);
  (connected() ? *Outgoing().add_commands() : stream_.early_cancels.emplace_back()).Swap(&cancel);
}

void SessionMachine::PostRelease(const std::string& hold_id, bool undo, CommandBook::Done done,
                                 BootTime now, std::optional<uint32_t> exit_code) {
  const bool accepts = !over() && closing_ != Closing::kDelivering;
  if (CommandBook::Entry* const entry =
          accepts ? BeginRelease(hold_id, undo, now, exit_code) : nullptr) {
    entry->done = std::move(done);
  } else if (done) {
    done(absl::OkStatus());
  }
}

void SessionMachine::PostLostAck(const std::string& hold_id, BootTime now) {
  if (over() || closing_ == Closing::kDelivering) return;
  v1::SessionCommand command;
  command.mutable_lost_ack()->set_hold_id(hold_id);
  holds_->OnLostAck(hold_id);
  commands_.Begin(std::move(command), now, /*awaited=*/false);
}

CommandBook::Entry* SessionMachine::BeginRelease(const std::string& hold_id, bool undo,
                                                 BootTime now, std::optional<uint32_t> exit_code) {
  const v1::KnownHold* const known = holds_->KnownAs(hold_id);
  if (known == nullptr) return nullptr;
  v1::SessionCommand release = ReleaseOf(*known);
  release.mutable_release()->set_undo(undo);
  if (exit_code.has_value()) release.mutable_release()->mutable_result()->set_exit_code(*exit_code);
  release.mutable_release()->set_nested(holds_->OnRelease(hold_id));
  return commands_.Find(commands_.Begin(std::move(release), now, /*awaited=*/false));
}

// ---- Output

std::vector<StreamEffect> SessionMachine::TakeEffects(BootTime now) {
  SendCommands(now);
  if (PingsForCommands()) TickBy(now + kCommandPingInterval, now);
  return std::exchange(effects_, {});
}

std::vector<SessionEvent> SessionMachine::TakeEvents() {
  if (has_opened()) {
    for (std::string& hold_id : holds_->TakeLost()) Notify(EventKind::kLost, std::move(hold_id));
  }
  return std::exchange(events_, {});
}

void SessionMachine::Notify(EventKind kind, std::string hold_id, absl::Duration limit) {
  events_.push_back(
      {.kind = kind,
       .hold_id = std::move(hold_id),
       .limit = limit,
       .is_waiting = kind == EventKind::kAway && commands_.FirstAcquire() != nullptr});
}

v1::SessionRequest& SessionMachine::Outgoing() {
  auto* const last = effects_.empty() ? nullptr : std::get_if<SendMessage>(&effects_.back());
  if (last != nullptr && last->stream == stream()) return last->message;
  return std::get<SendMessage>(effects_.emplace_back(SendMessage{stream(), {}})).message;
}

void SessionMachine::SendOpen(BootTime now) {
  state_ = State::kOpening;
  stream_ = {};
  stream_.open_sent = stream_.last_progress = stream_.last_ping = now;
  v1::SessionRequest& message = Outgoing();
  v1::SessionOpen& open = *message.mutable_open();
  open.set_protocol(kProtocol);
  open.set_client_name(options_.client_name);
  *open.mutable_ttl() = ToMessage(options_.ttl);
  if (has_grace()) {
    *open.mutable_reconnect_grace() = ToMessage(options_.reconnect_grace);
  } else if (!options_.command_id_prefix.empty()) {
    open.add_features(kDetachFeature);
    if (!options_.release_on_disconnect) {
      open.add_features(kResumeFeature);
      if (options_.release_at_exit) open.add_features(kReleaseAtExitFeature);
      if (const auto& process = selector_.process()) *open.mutable_process() = *process;
    }
  }
  if (!options_.command_id_prefix.empty()) open.add_features(kHealthFeature);
  if (!has_opened()) return;
  // Only a daemon that does not know the feature uses this, and it needs one to resume.
  if (!has_grace()) *open.mutable_reconnect_grace() = ToMessage(limits::kMinTtl);
  v1::SessionResume& resume = *open.mutable_resume();
  resume.set_session_id(opened_.session_id());
  resume.set_resume_secret(terms_.resume_secret);
  resume.set_store_id(terms_.store_id);
  for (v1::KnownHold& known : holds_->Known(now)) {
    // An earlier `close` may have released it.
    if (closing_ == Closing::kDelivering) known.clear_valid();
    resume.add_holds()->Swap(&known);
  }
  for (v1::SessionCommand& command : commands_.SendAgain(now)) {
    message.add_commands()->Swap(&command);
  }
  TickBy(SilentAt(now), now);
}

void SessionMachine::SendProbe(StreamId stream) {
  v1::SessionRequest message;
  message.add_commands()->mutable_ping();  // for old relays: see SessionRequest.probe
  v1::Probe& probe = *message.mutable_probe();
  if (const v1::KnownHold* const hold = holds_->KnownAs(holds_->FirstToEnd())) {
    probe.set_namespace_(hold->namespace_());
    probe.set_key(hold->key());
    probe.set_store_id(terms_.store_id);
  } else if (const v1::SessionCommand* const command = commands_.FirstAcquire()) {
    probe.set_namespace_(command->acquire().namespace_());
    probe.set_key(command->acquire().key());
  }
  effects_.emplace_back(SendMessage{stream, std::move(message)});
}

void SessionMachine::SendCommands(BootTime now, bool late) {
  if (state_ != State::kOpen) return;
  for (v1::SessionCommand& command : commands_.SendNew(now, late)) {
    Outgoing().add_commands()->Swap(&command);
  }
}

void SessionMachine::SendPing(BootTime now) {
  v1::SessionCommand& ping = *Outgoing().add_commands();
  ping.mutable_ping();
  ping.set_request_id(commands_.NewRequestId());
  stream_.pings[ping.request_id()] = now;
  stream_.last_ping = now;
}

void SessionMachine::SendClose(BootTime now) {
  SendCommands(now);
  Outgoing().set_close(true);
  stream_.close_sent = now;
}

// ---- Messages

void SessionMachine::OnConnected(StreamId stream, std::optional<v1::ClientProcess> process,
                                 BootTime now) {
  if (!selector_.OnConnected(stream, std::move(process))) return;
  stream == this->stream() ? SendOpen(now) : SendProbe(stream);
}

void SessionMachine::OnMessage(StreamId stream, v1::SessionResponse& message, BootTime now) {
  if (stream != this->stream()) {
    for (const v1::SessionEvent& event : message.events()) {
      if (!event.has_health() || over()) continue;
      if (selector_.OnProbeResponse(stream, event.health(), Assess(now), now)) {
        return SwitchTo(stream, now);
      }
    }
    return TickBy(selector_.next_tick(), now);
  }
  ++stream_.messages;
  for (v1::SessionEvent& event : *message.mutable_events()) {
    OnEvent(event, now);
    // The rest refuses the waiting commands, which the next daemon gets instead.
    if (stream != this->stream()) break;
  }
  ContinueClose(now);
}

void SessionMachine::OnEvent(v1::SessionEvent& event, BootTime now) {
  if (event.has_health()) return OnHealth(event.health(), now);
  if (!connected()) {
    if (event.has_opened()) OnOpened(*event.mutable_opened(), now);
    return;
  }
  switch (event.event_case()) {
    case v1::SessionEvent::kReply:
      return OnReply(*event.mutable_reply(), now);
    case v1::SessionEvent::kPong:
      return OnPong(event.pong(), now);
    case v1::SessionEvent::kLost:
      return holds_->OnLost(event.lost().hold_id(), event.lost().reason());
    case v1::SessionEvent::kContended:
      return Notify(EventKind::kContended, event.contended().hold_id());
    case v1::SessionEvent::kDraining:
      return OnDraining(event.draining(), now);
    case v1::SessionEvent::kDetached:
      return OnDetached(now);
    case v1::SessionEvent::kOpened:
    case v1::SessionEvent::kHealth:
    case v1::SessionEvent::EVENT_NOT_SET:  // newer than this client
      return;
  }
}

void SessionMachine::OnOpened(v1::SessionOpened& opened, BootTime now) {
  if (has_opened() && holds_->IsResumeLate(stream_.open_sent, now)) {
    for (const v1::Lost& lost : opened.lost()) holds_->OnLost(lost.hold_id(), lost.reason());
    return selector_.Drop(BecomeAway(now), now, /*same_address=*/true);
  }
  state_ = State::kOpen;
  stream_.impaired = false;
  selector_.OnOpened(opened.daemon_id());
  TickBy(now, now);
  const bool resumed = has_opened();
  const bool can_detach = absl::c_linear_search(opened.features(), kDetachFeature);
  // A daemon without that feature accepts a resume with the fallback grace.
  const bool got_grace = !can_detach && (has_grace() || resumed);
  terms_ = {.survives_break = got_grace || absl::c_linear_search(opened.features(), kResumeFeature),
            .can_detach = can_detach,
            .direct = opened.direct(),
            .ttl = FromMessage(opened.ttl()),
            .default_max_hold = FromMessage(opened.default_max_hold()),
            .max_commands_per_message = std::max<uint32_t>(opened.max_commands_per_message(), 1),
            .resume_secret = opened.resume_secret(),
            .store_id = opened.store_id()};
  const absl::Duration span = std::max(terms_.ttl, options_.reconnect_grace);
  const absl::Duration margin = FromMessage(opened.safety_margin());
  if (!resumed) holds_.emplace(SessionValidity(stream_.open_sent, span, margin));
  if (terms_.direct && span == absl::ZeroDuration()) holds_->KeepExpiredHolds();
  if (!resumed) {
    first_opened_ = now;
    return opened_.Swap(&opened);
  }

  holds_->SetSpan(span, margin);
  holds_->OnResumed(stream_.open_sent, opened, now);
  Notify(EventKind::kBack);
  for (v1::SessionCommand& cancel : stream_.early_cancels) Outgoing().add_commands()->Swap(&cancel);
  stream_.early_cancels.clear();
  SendPing(now);  // confirms the resume
  SendCommands(now, /*late=*/true);
  if (closing_ == Closing::kDelivering) SendClose(now);
}

void SessionMachine::OnReply(v1::SessionReply& reply, BootTime now) {
  CommandBook::Entry* const entry = commands_.Find(reply.request_id());
  if (entry == nullptr || entry->reply.has_value()) return;
  // It is repeated at the next daemon, where it keeps its position in the queue.
  if (state_ == State::kDetaching && reply.error().reason() == v1::ERROR_REASON_DRAINING) return;
  if (reply.error().reason() == v1::ERROR_REASON_COMMAND_FORGOTTEN &&
      commands_.Reissue(reply.request_id())) {
    return;
  }
  const v1::SessionCommand& command = entry->command;
  if (command.has_release()) {
    // This daemon goes on trying, but the session may reach a better one first.
    const v1::ErrorReason reason = reply.error().reason();
    const bool missed_store =
        reason == v1::ERROR_REASON_STORE_UNREACHABLE || reason == v1::ERROR_REASON_STORE_REFUSED;
    if (missed_store && !command.release().nested()) {
      commands_.Retain(command);
      TickBy(now, now);  // the session may be free to move now
    } else {
      holds_->OnGivenBack(command.release().hold_id());
    }
    if (entry->again || entry->delayed) AllowForLostReply(reply);
    if (entry->done) OnPostedRelease(*entry, reply, now);
  }
  if (command.has_lost_ack()) holds_->OnGivenBack(command.lost_ack().hold_id());
  const std::vector<NewGrant> grants = GrantsOf(command, reply, terms_.default_max_hold);
  for (const NewGrant& each : grants) OnGrant(*entry, *each.grant, each.terms, now);
  // The caller has given up, or is about to because the session closes.
  if (!entry->awaited || (closing_ != Closing::kNo && HasMinHold(command))) {
    for (const NewGrant& each : grants) BeginRelease(each.grant->hold_id(), /*undo=*/true, now);
    if (!entry->awaited) return commands_.Forget(reply.request_id());
    SetError(Reason::kCancelled, BeingClosed().message(), reply);
  }
  ++unread_replies_;
  entry->reply.emplace().Swap(&reply);
}

void SessionMachine::OnGrant(const CommandBook::Entry& entry, const v1::Grant& grant,
                             const HoldTerms& terms, BootTime now) {
  holds_->OnGrant(entry.sent.value_or(entry.begun), grant, now, terms);
  // NextTick would visit every hold, so only this one's deadlines are considered.
  TickBy(holds_->ValidUntil(grant.hold_id(), now), now);
  TickBy(stream_.last_ping + PingInterval(terms_.ttl, FromMessage(grant.lease()), valid_for_), now);
  // Half of the max hold is early enough to plan its warning.
  if (grant.has_max_hold_remaining()) {
    TickBy(now + FromMessage(grant.max_hold_remaining()) / 2, now);
  }
}

void SessionMachine::OnPostedRelease(const CommandBook::Entry& entry, const v1::SessionReply& reply,
                                     BootTime now) {
  const absl::Status status = reply.has_error() ? StatusOf(reply.error()) : absl::OkStatus();
  // After an outage the daemon completes the release.
  if (status.ok() || absl::IsUnavailable(status) || ReasonOf(status) == Reason::kCommandForgotten) {
    return entry.done(absl::OkStatus());
  }
  if (!entry.command.release().nested()) {
    v1::SessionCommand ack;  // drops whatever count the daemon still has
    ack.mutable_lost_ack()->set_hold_id(entry.command.release().hold_id());
    commands_.Begin(std::move(ack), now, /*awaited=*/false);
  }
  entry.done(status);
}

void SessionMachine::OnPong(const v1::Pong& pong, BootTime now) {
  const auto ping = stream_.pings.find(pong.request_id());
  if (ping == stream_.pings.end()) return;
  const PongTimes times = TimesOf(pong);
  valid_for_ = times.valid_for;
  holds_->OnPong(ping->second, times, now);
  stream_.pings.erase(stream_.pings.begin(), std::next(ping));  // older pongs would say less
  TickBy(NextPing(), now);
  // A daemon sends a change of its health before the pong, so this one has its store again.
  if (!stream_.impaired) {
    selector_.OnHealthy();
    for (const std::string& hold_id : commands_.DropRetained()) holds_->OnGivenBack(hold_id);
  }
  if (stream_.silent && now < SilentAt(now, kMinReportedSilence)) {
    stream_.silent = false;
    Notify(EventKind::kBack);
  }
}

void SessionMachine::OnHealth(const v1::Health& health, BootTime now) {
  // A resume on a probe's stream can still get the probe's own SERVING or IMPAIRED.
  if (state_ == State::kOpening) {
    stream_.last_progress = now;
    selector_.OnResumeProgress(now);
  }
  stream_.impaired = health.status() == v1::HEALTH_STATUS_IMPAIRED;
  if (has_opened()) TickBy(now, now);
}

void SessionMachine::OnDraining(const v1::Draining& draining, BootTime now) {
  if (closing_ == Closing::kDelivering) return;
  // With a reconnect grace, the daemon waits only for its clients to go.
  if (terms_.survives_break && !terms_.can_detach) return Leave(now);
  holds_->Advance(now);
  if (!terms_.can_detach || IsIdle(now) || holds_->KnownCount(now) > limits::kMaxHoldsToResume) {
    return Notify(EventKind::kDraining, holds_->FirstToEnd(), FromMessage(draining.limit()));
  }
  state_ = State::kDetaching;
  SendPing(now);  // the pong reports the latest renewals, which leaves more time for the move
  v1::SessionCommand& detach = *Outgoing().add_commands();
  detach.set_request_id(commands_.NewRequestId());
  detach.mutable_detach();
  TickBy(SilentAt(now), now);
}

void SessionMachine::OnDetached(BootTime now) {
  if (!terms_.can_detach) return;
  terms_.survives_break = true;
  holds_->ExtendToLeases(now);
  commands_.ForgetAbandonedAcquires();
  Leave(now);
}

// ---- The end of a stream, and of the session

void SessionMachine::OnGoaway(StreamId stream, BootTime now) {
  if (stream != this->stream() || state_ != State::kOpen) return;
  if (!std::exchange(stream_.going_away, true)) TickBy(now, now);
}

void SessionMachine::OnStreamEnd(StreamId stream, const absl::Status& status, BootTime now) {
  if (over()) return;
  if (stream != this->stream()) {
    if (selector_.OnProbeEnded(stream, status, Assess(now))) return SwitchTo(stream, now);
    return TickBy(selector_.next_tick(), now);
  }
  const bool was_closed = closing_ == Closing::kDelivering && status.ok();
  if (EndsSession(status) || was_closed || !CanResume(now)) return End(status, now);
  const bool daemon_may_live = connected() && terms_.direct && IsTransportError(status);
  if (daemon_may_live) holds_->ExtendToLeases(now);
  selector_.OnEnded(BecomeAway(now), /*same_address=*/daemon_may_live, now);
}

void SessionMachine::Leave(BootTime now) {
  if (!CanResume(now)) return End(absl::UnavailableError("the daemon has shut down"), now);
  selector_.Drop(BecomeAway(now), now);
}

void SessionMachine::SwitchTo(StreamId probe, BootTime now) {
  if (!CanMove(now)) {
    stream_.going_away = true;  // its holds stay, and new acquires use a new session
    return selector_.EndSearch();
  }
  terms_.survives_break = true;  // if it did not, it has nothing in use
  BecomeAway(now);
  if (selector_.SwitchTo(probe)) SendOpen(now);
}

bool SessionMachine::BecomeAway(BootTime now) {
  const bool was_connected = connected();
  if (was_connected) failover_end_ = now + options_.failover_time;
  state_ = State::kAway;
  holds_->Advance(now);
  if (was_connected && !stream_.silent && !holds_->session_over() && !IsIdle(now)) {
    Notify(EventKind::kAway, holds_->FirstToEnd(), holds_->NextDeadline() - now);
  }
  TickBy(now, now);
  return was_connected && (now - stream_.open_sent >= kHealthyStreamAge ||
                           stream_.messages >= kHealthyStreamMessages);
}

void SessionMachine::Close(BootTime now) {
  if (over() || closing_ != Closing::kNo) return;
  if (!has_opened()) return End(absl::OkStatus(), now);
  closing_ = Closing::kSettling;
  close_begun_ = now;
  close_limit_ = now + std::max(options_.patience, options_.away_timeout.value_or(kQuickResume));
  ContinueClose(now);
  TickBy(now + kCloseCheckInterval, now);
}

void SessionMachine::ContinueClose(BootTime now) {
  if (closing_ == Closing::kNo || over()) return;
  const absl::Duration away_timeout = options_.away_timeout.value_or(kQuickResume);
  // A mere waiter has a grant only if its reply was lost.
  const bool has_holds = holds_->KnownCount(now) > 0 || commands_.OwesUndo();
  const bool awaits_daemon =
      moving() && !IsIdle(now) &&
      now - close_begun_ < (has_holds ? away_timeout : std::min(away_timeout, kQuickResume));
  if (closing_ == Closing::kSettling) {
    const bool awaits_undo =
        !holds_->session_over() && (commands_.OwesUndo() || commands_.IsRecovering());
    const bool flows = state_ == State::kOpen && !stream_.silent;
    const bool awaits_move = stream_.impaired && has_holds && CanMove(now) &&
                             now - close_begun_ < std::min(away_timeout, kQuickMove);
    if ((flows ? awaits_undo || awaits_move : awaits_daemon) && now < close_limit_) return;
    closing_ = Closing::kDelivering;
    close_limit_ = now + away_timeout + kCloseTimeout;
    if (connected()) SendClose(now);
  }
  const bool waits =
      connected() && !stream_.silent ? now - stream_.close_sent < kCloseTimeout : awaits_daemon;
  if (!waits || now >= close_limit_) End(absl::OkStatus(), now);
}

void SessionMachine::End(const absl::Status& why, BootTime now) {
  state_ = State::kOver;
  end_status_ = why;
  next_tick_ = BootTime::Infinite();
  selector_.Drop(/*worked=*/true, now);
  commands_.FinishPosted();
  if (!has_opened() || closing_ == Closing::kDelivering) return;
  // Also if only the connection broke, because a daemon takes that for this program's end.
  holds_->OnSessionEnd(DescribeEnd(why), IsFromDaemon(why));
  Notify(EventKind::kEnded);
}

// ---- Time

void SessionMachine::Tick(BootTime now) {
  if (over()) return;
  if (now - kStallThreshold > next_tick_) stall_end_ = now;
  holds_->Advance(now);
  for (std::string& hold_id : holds_->TakeNearMaxHold(now)) {
    Notify(EventKind::kNearMaxHold, std::move(hold_id), terms_.default_max_hold);
  }
  if (connected() && !stream_.silent && !holds_->session_over() && CanResume(now) &&
      SilentAt(now, kMinReportedSilence) <= now) {
    stream_.silent = true;
    failover_end_ = now + options_.failover_time;
    if (!IsIdle(now)) Notify(EventKind::kAway, holds_->FirstToEnd(), holds_->NextDeadline() - now);
  }
  // Otherwise the stream stays, because it still delivers `lost_ack` and `close`.
  const bool has_no_daemon = !connected() || stream_.silent;
  const bool is_leaving = stream() == 0 || (connected() && stream_.silent) ||
                          (state_ == State::kOpen && stream_.going_away && CanResume(now));
  if (has_no_daemon && holds_->session_over()) {
    End(absl::UnavailableError("no daemon resumed the session in time"), now);
  } else if (is_leaving && !has_grace() && IsIdle(now)) {
    End(absl::UnavailableError("the connection to the daemon ended"), now);
  }
  ContinueClose(now);
  if (over()) return;
  if (const StreamId probe = selector_.Tick(Assess(now), now); probe != 0) SwitchTo(probe, now);
  if (NextPing() <= now) SendPing(now);
  next_tick_ = NextTick(now);
}

DaemonSelector::Situation SessionMachine::Assess(BootTime now) const {
  using Problem = DaemonSelector::Problem;
  const auto problem = [&] {
    if (state_ == State::kAway || holds_->session_over()) return Problem::kNone;
    if (SilentAt(now) <= now && CanResume(now)) return Problem::kSilent;
    if (stream_.going_away && CanResume(now)) return Problem::kGoingAway;
    if (stream_.going_away && !CanMove(now)) return Problem::kNone;
    return stream_.impaired && state_ != State::kDetaching ? Problem::kImpaired : Problem::kNone;
  };
  return {.problem = problem(),
          .time_left = holds_->NextDeadline() - now,
          .stop_time = options_.stop_time,
          .age = now - (state_ == State::kOpening ? stream_.open_sent : first_opened_),
          .resuming = state_ == State::kOpening};
}

BootTime SessionMachine::SilentAt(BootTime now, absl::Duration least) const {
  if (state_ == State::kOpening) {
    return std::max(stream_.last_progress, stall_end_) +
           selector_.ResumeTimeout(holds_->NextDeadline() - now, options_.open_timeout);
  }
  if (!connected()) return BootTime::Infinite();
  const BootTime close_overdue = stream_.close_sent + kCloseTimeout;
  if (stream_.pings.empty()) return close_overdue;
  // When a ping is sent, two thirds of the TTL and at least a third of each lease remain.
  const absl::Duration lease = holds_->ShortestLease().value_or(limits::kDefaultLease);
  absl::Duration timeout = std::max(lease / 6, least);
  if (terms_.ttl > absl::ZeroDuration()) timeout = std::min(timeout, terms_.ttl / 4);
  return std::min(std::max(stream_.pings.begin()->second, stall_end_) + timeout, close_overdue);
}

BootTime SessionMachine::NextPing() const {
  if (!connected() || holds_->session_over()) return BootTime::Infinite();
  absl::Duration interval = PingInterval(terms_.ttl, holds_->ShortestLease(), valid_for_);
  if (PingsForCommands()) interval = std::min(interval, kCommandPingInterval);
  return stream_.last_ping + std::min(options_.max_ping_interval, interval);
}

// With TTL 0 and no holds, nothing else would show that a waiter's or a release's daemon is silent.
bool SessionMachine::PingsForCommands() const {
  return terms_.survives_break && terms_.ttl == absl::ZeroDuration() && !commands_.empty();
}

BootTime SessionMachine::NextTick(BootTime now) const {
  BootTime next = std::min(
      {holds_->NextDeadline(), holds_->NextMaxHoldWarning(), NextPing(), selector_.next_tick()});
  for (const BootTime silent_at : {SilentAt(now), SilentAt(now, kMinReportedSilence)}) {
    if (silent_at > now) next = std::min(next, silent_at);
  }
  if (closing_ != Closing::kNo) next = std::min(next, now + kCloseCheckInterval);
  return next;
}

void SessionMachine::TickBy(BootTime time, BootTime now) {
  if (!over()) next_tick_ = std::min(next_tick_, std::max(time, now));
}

// ---- State

bool SessionMachine::CanResume(BootTime now) const {
  return terms_.survives_break && holds_->KnownCount(now) <= limits::kMaxHoldsToResume;
}

bool SessionMachine::CanMove(BootTime now) const {
  return holds_->KnownCount(now) <= limits::kMaxHoldsToResume &&
         (terms_.survives_break || !holds_->IsAnyInUse(now));
}

bool SessionMachine::IsIdle(BootTime now) const {
  return commands_.empty() && holds_->KnownCount(now) == 0;
}

bool SessionMachine::moving() const {
  return (state_ != State::kOpen || stream_.silent) && !over() && !holds_->session_over();
}

bool SessionMachine::full() const {
  return commands_.full() && (has_grace() || state_ != State::kOpen);
}

// A direct stream has no proxy, and its daemon announces a shutdown with `draining`.
bool SessionMachine::watches_for_goaway() const {
  return state_ == State::kOpen && terms_.survives_break && !terms_.direct &&
         closing_ != Closing::kDelivering;
}

bool SessionMachine::NeedsCloseAtExit() const {
  return state_ == State::kOpen && terms_.survives_break && !terms_.direct && !has_grace();
}

bool SessionMachine::DelaysFeed(BootTime begun) const {
  return terms_.survives_break && !has_grace() && !over() &&
         (moving() || begun <= stream_.open_sent);
}

}  // namespace holdfast::client
