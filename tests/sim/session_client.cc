// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/session_client.h"

#include <algorithm>

#include "client/lib/convert.h"

namespace holdfast::sim {
namespace {

using Kind = SessionStyle::Kind;

// After this long without `opened`, the application tries a new session at the next address.
constexpr Nanos kFirstOpenTimeout = 5 * kSecond;

absl::Status ConnectionError() { return absl::UnavailableError("connection reset or refused"); }

}  // namespace

SessionClient::SessionClient(World* world, const Workload* workload, Fleet* fleet, Checker* checker,
                             size_t number, const SessionStyle& style)
    : Client(world, workload, fleet, checker, absl::StrCat("client", number), /*has_session=*/true),
      style_(style),
      next_address_(fleet->AnyAddress()) {
  process().After(world->Millis(1, 10), [this] { Prepare(); });
}

template <typename Use>
auto SessionClient::InSession(Use use) {
  return [this, session = sessions_, use = std::move(use)](auto&&... args) {
    if (session == sessions_ && session_.has_value()) use(args...);
  };
}

SessionClient::Stream* SessionClient::Current() {
  if (!session_.has_value()) return nullptr;
  const auto stream = session_->streams.find(session_->machine.stream());
  return stream != session_->streams.end() && stream->second.opened ? &stream->second : nullptr;
}

Connection* SessionClient::connection() {
  return Current() != nullptr ? Current()->connection : nullptr;
}

std::optional<size_t> SessionClient::address() {
  return Current() != nullptr ? std::optional(Current()->address) : std::nullopt;
}

absl::Duration SessionClient::TimeLeft(const Hold& hold) {
  // Such a session's holds are free as soon as the daemon sees a break, whenever the client does.
  const bool ends_with_stream = style_.kind == Kind::kPlain || style_.kind == Kind::kDetachable;
  if (ends_with_stream && connection() != nullptr && connection()->broken()) return {};
  const BootTime now = process().Now();
  return session_->machine.holds().ValidUntil(hold.hold_id, now) - now;
}

// ---- The application's side

void SessionClient::OpenSession() {
  client::SessionMachine::Options options;
  options.ttl = style_.ttl;
  options.release_on_disconnect = style_.kind == Kind::kDetachable;
  if (style_.kind == Kind::kWithGrace) options.reconnect_grace = style_.ttl * 1.25;
  ++sessions_;
  if (style_.kind != Kind::kPlain) {
    options.command_id_prefix = absl::StrCat("a-command-of-", name(), ".", sessions_, ".");
  }
  session_.emplace(std::move(options),
                   [this] { return static_cast<double>(world_.Between(0, 999)) / 1000; });
  session_->first_address = next_address_++;
  session_->begun_at = world_.now();
  tick_at_ = INT64_MAX;
  Dial(client::kFirstStream, session_->first_address % fleet_.size());
}

bool SessionClient::Prepare() {
  if (!session_.has_value()) OpenSession();
  client::SessionMachine& machine = session_->machine;
  if (!machine.has_opened()) {
    if (world_.now() > session_->begun_at + kFirstOpenTimeout) machine.Close(process().Now());
    return false;
  }
  if (session_->closing || machine.over()) return false;
  if (machine.holds().session_over()) {
    if (holds().empty()) Close();
    return false;
  }
  if (settling() && session_->may_have_stray_holds && holds().empty()) {
    Close();
    return false;
  }
  CheckLossesAreNotified();
  for (const auto& [id, pending] : std::map(session_->pending)) {
    const bool is_acquire = client::IsAcquire(pending->command);
    if (is_acquire && !pending->reply.has_value() &&
        !machine.WhyFutile(pending->command, pending->begun, process().Now()).ok()) {
      GiveUp(id);
    }
  }
  return true;
}

void SessionClient::Send(const Request& request) {
  session_->pending[request.id] = &session_->machine.Submit(request.command, process().Now());
  // So that the resume meets a re-entry whose response is lost.
  const bool reenters =
      std::ranges::count(holds(), request.command.acquire().owner(), &Hold::owner);
  if (reenters && style_.fragile && style_.kind == Kind::kDefault && world_.Chance(0.3)) {
    world_.After(0, [this] { Move(world_.Millis(0, 20)); });
  }
}

void SessionClient::Cancel(uint64_t request_id) {
  const auto pending = session_->pending.extract(request_id);
  session_->machine.Abandon(*pending.mapped(), process().Now());
}

void SessionClient::Close(bool at_once) {
  process().Run([this, patient = style_.patient_close && !at_once] {
    if (!session_.has_value() || std::exchange(session_->closing, true)) return;
    world_.Note(name(), " closes its session");
    checker_.Count("sessions closed");
    for (const auto& [id, pending] : std::map(session_->pending)) {
      if (!pending->reply.has_value()) GiveUp(id);
    }
    for (const Hold& hold : holds()) {
      checker_.OnLetGo(hold);
      for (uint32_t i = 0; i < hold.count && patient; ++i) {
        session_->machine.PostRelease(hold.hold_id, /*undo=*/false, nullptr, process().Now());
      }
    }
    Reset();
    patient ? CloseAfterReleases() : session_->machine.Close(process().Now());
  });
}

void SessionClient::CloseAfterReleases() {
  client::SessionMachine& machine = session_->machine;
  const BootTime now = process().Now();
  const auto is_pending = [&](const v1::KnownHold& hold) {
    return machine.holds().ReleasePendingUntil(hold.hold_id()) > now;
  };
  if (!machine.has_opened() || std::ranges::none_of(machine.holds().Known(now), is_pending)) {
    return machine.Close(now);
  }
  world_.After(100 * kMillisecond, [this, session = sessions_] {
    process().Run([this, session] {
      if (session_.has_value() && session == sessions_) CloseAfterReleases();
    });
  });
}

void SessionClient::Exit(bool noticed) {
  // The end of a direct client's process is always noticed.
  if (session_.has_value()) {
    for (auto& [id, stream] : session_->streams) {
      if (stream.connection == nullptr) continue;
      noticed || style_.direct > 0 ? stream.connection->Break() : stream.connection->DropAll();
    }
  }
  session_.reset();
  Client::Exit(noticed);
}

void SessionClient::Crash() {
  if (const Stream* stream = Current(); stream != nullptr && stream->direct && checker_.strict()) {
    checker_.Count("direct clients killed");
    const SharedText id = session_->machine.opened().session_id();
    world_.After(100 * kMillisecond, [this, id, daemon = stream->daemon] {
      if (daemon->process().alive() && daemon->engine().FindSession(id).has_value()) {
        Fail("session ", id, " has outlived its process");
      }
    });
  }
  Exit(/*noticed=*/true);
  Restart();
}

// ---- The machine's output

void SessionClient::AfterEvent() {
  if (!session_.has_value()) return;
  TakeOutput();
  client::SessionMachine& machine = session_->machine;
  if (machine.over()) {
    world_.Note(name(), "'s session is over: ", machine.end_status().message());
    session_.reset();
    return Reset();
  }
  if (!machine.has_opened() || machine.next_tick().is_infinite()) return;
  const Nanos delay = std::max<Nanos>(ToNanos(machine.next_tick() - process().Now()), 0);
  const Nanos at = world_.now() + delay + kMillisecond / 10;
  if (at + kMillisecond / 10 >= tick_at_) return;
  tick_at_ = at;
  process().After(at - world_.now(), InSession([this, at] {
                    if (at != tick_at_) return;
                    tick_at_ = INT64_MAX;
                    const BootTime now = process().Now();
                    if (session_->machine.next_tick() <= now) session_->machine.Tick(now);
                  }));
}

void SessionClient::TakeOutput() {
  client::SessionMachine& machine = session_->machine;
  const auto take_losses = [&] {
    for (const client::SessionEvent& event : machine.TakeEvents()) {
      if (event.kind == client::SessionEvent::Kind::kBack && Prepare()) FeedAll();
      if (event.kind != client::SessionEvent::Kind::kLost) continue;
      const auto loss = machine.holds().LossOf(event.hold_id, process().Now());
      // Without one, the hold has been granted anew since.
      OnLost(event.hold_id, loss.value_or(client::Loss{v1::LOSS_REASON_LEASE_EXPIRED, false, ""}));
    }
  };
  while (machine.unread_replies() > 0) {
    const auto answered = std::ranges::find_if(
        session_->pending, [](const auto& entry) { return entry.second->reply.has_value(); });
    const auto [id, pending] = *answered;
    session_->pending.erase(answered);
    if (workload_.erratic && world_.Chance(0.1)) RepeatLater(pending->command, *pending->reply);
    OnReply(id, machine.TakeReply(*pending));
  }
  take_losses();
  for (client::StreamEffect& effect : machine.TakeEffects(process().Now())) {
    if (auto* const send = std::get_if<client::SendMessage>(&effect)) {
      Transmit(send->stream, std::move(send->message));
    } else if (const auto* const dial = std::get_if<client::ConnectStream>(&effect)) {
      Dial(dial->stream, (session_->first_address + dial->attempt.turn) % fleet_.size());
    } else {
      Drop(std::get<client::DropStream>(effect).stream);
    }
  }
}

void SessionClient::Dial(client::StreamId id, size_t address) {
  ++dials_;
  session_->streams[id].address = address;
  process().After(dials_from_ - world_.now(), InSession([this, id, address] {
                    const auto stream = session_->streams.find(id);
                    if (stream == session_->streams.end() || stream->second.daemon != nullptr)
                      return;
                    Daemon* const daemon = fleet_.At(address);
                    if (daemon == nullptr || link(address).refuses_for() > 0) {
                      return OnEnd(id, ConnectionError());
                    }
                    Connect(id, stream->second, *daemon);
                  }));
}

void SessionClient::Connect(client::StreamId id, Stream& stream, Daemon& daemon) {
  world_.Note(name(), " starts stream ", id, " to ", daemon.name());
  stream.daemon = &daemon;
  stream.connection = &link(stream.address).Connect(&process());
  stream.connection->client.on_break = InSession([this, id] { OnEnd(id, ConnectionError()); });
  stream.connection->client.on_goaway = InSession([this, id] {
    if (session_->machine.watches_for_goaway()) session_->machine.OnGoaway(id, process().Now());
  });
  stream.server = &daemon.Accept(
      *stream.connection,
      {InSession([this, id](v1::SessionResponse& message) { OnMessage(id, message); }),
       InSession([this, id](const absl::Status& status) { OnEnd(id, status); })});
  std::optional<v1::ClientProcess> self;
  if (world_.Chance(style_.direct)) self.emplace().set_pid(1);
  session_->machine.OnConnected(id, std::move(self), process().Now());
}

void SessionClient::Transmit(client::StreamId id, v1::SessionRequest message) {
  const auto found = session_->streams.find(id);
  if (found == session_->streams.end() || found->second.server == nullptr) return;
  Stream& stream = found->second;
  if (message.open().has_resume()) {
    EditResume(stream, message);
    if (abandon_next_.has_value()) {
      AbandonAttempt(stream, message.open().resume(), *std::exchange(abandon_next_, std::nullopt));
    }
  } else if (workload_.erratic && message.commands_size() == 1 && world_.Chance(0.1)) {
    // A repeated wait would outlive a cancel of the first.
    const v1::SessionCommand& command = message.commands(0);
    if (!command.release().command_id().empty() || !command.renew().command_id().empty()) {
      AddRepeat(command, message);
    }
  }
  const bool closes = message.close();
  if (style_.old_version) message.clear_close();
  stream.server->Send(std::move(message));
  if (closes) stream.server->Send(std::nullopt);
}

void SessionClient::Drop(client::StreamId id) {
  const auto stream = session_->streams.extract(id);
  if (stream.empty() || stream.mapped().connection == nullptr) return;
  world_.Note(name(), " drops stream ", id);
  stream.mapped().connection->CloseByClient();
}

// ---- The machine's input

void SessionClient::OnMessage(client::StreamId id, v1::SessionResponse& message) {
  const auto found = session_->streams.find(id);
  if (found == session_->streams.end()) return;
  Stream& stream = found->second;
  bool detached = false;
  for (const v1::SessionEvent& event : message.events()) {
    if (world_.telling() && !event.has_reply()) {
      world_.Note(name(), " gets on stream ", id, ": ", event.ShortDebugString());
    }
    if (event.has_opened()) OnOpened(stream, event.opened());
    if (event.has_lost()) session_->notified.insert(event.lost().hold_id());
    detached = detached || event.has_detached();
    const auto repeated = session_->repeated.find(event.reply().request_id());
    if (repeated != session_->repeated.end() && event.reply().acquire().has_grant() &&
        event.reply().acquire().grant().hold_id() != repeated->second) {
      Fail("the command that got ", repeated->second, " was run twice");
    }
  }
  for (const uint64_t request_id :
       stream.opened ? std::exchange(stream.omitted, {}) : std::vector<uint64_t>()) {
    v1::SessionReply& reply = *message.add_events()->mutable_reply();
    reply.set_request_id(request_id);
    reply.mutable_error()->set_reason(v1::ERROR_REASON_CANCELLED);
  }
  checker_.NoteChange();
  session_->machine.OnMessage(id, message, process().Now());
  if (detached) OnDetached(stream);
}

void SessionClient::OnOpened(Stream& stream, const v1::SessionOpened& opened) {
  ++opens_;
  stream.opened = true;
  stream.opened_at = world_.now();
  stream.direct = opened.direct();
  const bool same_daemon = std::exchange(session_->last_daemon, stream.daemon) == stream.daemon;
  for (const v1::Grant& kept : opened.kept()) {
    checker_.OnKept(kept.hold_id(), same_daemon && style_.kind == Kind::kDefault);
  }
  for (const v1::Lost& lost : opened.lost()) session_->notified.insert(lost.hold_id());
  if (!session_->machine.has_opened()) return;
  if (style_.old_version) {
    stream.connection->requests().Stall(world_.Millis(0, checker_.strict() ? 100 : 450));
  }
}

void SessionClient::OnDetached(const Stream& stream) {
  checker_.Count("holds detached", std::ssize(holds()));
  dials_from_ = world_.now() + world_.Between(0, style_.longest_restart);
  if (!style_.fragile) return;
  if (world_.Chance(0.3)) abandon_next_ = world_.Millis(0, 400);
  if (!stream.direct || !world_.Chance(0.3)) return;
  for (const Hold& hold : holds()) {
    if (!checker_.strict() || !Relies(hold) || world_.now() >= hold.max_hold_near) continue;
    checker_.Count("holds of clients killed while detached");
    world_.After(300 * kMillisecond, [this, daemon = stream.daemon, id = hold.hold_id] {
      if (!daemon->HasReleased(id)) Fail(id, " has outlived its process");
    });
  }
  Crash();
}

void SessionClient::OnEnd(client::StreamId id, const absl::Status& status) {
  const auto stream = session_->streams.extract(id);
  if (stream.empty()) return;
  world_.Note(name(), " sees stream ", id, " end: ", status.message());
  if (stream.mapped().direct) checker_.Count("holds of broken direct streams", std::ssize(holds()));
  // A broken stream is a cause for such a session's losses, but a drain is not.
  if (style_.kind == Kind::kDetachable && stream.mapped().opened && !session_->machine.moving()) {
    Reset();
  }
  session_->machine.OnStreamEnd(id, status, process().Now());
}

// ---- Scripted faults

void SessionClient::Move(Nanos away, Nanos unnoticed) {
  dials_from_ = world_.now() + away;
  if (connection() == nullptr) return;
  connection()->requests().Stall(unnoticed);
  connection()->Break();
}

void SessionClient::MoveAfterAbandonedAttempt(Nanos late) {
  // A young stream does not reset the backoff. Two backoffs can then outlast a progress heartbeat,
  // which is more than a strict scenario may inflict.
  const bool is_young = Current() == nullptr || world_.now() - Current()->opened_at < kSecond;
  const bool feeds = std::ranges::any_of(
      holds(), [](const Hold& hold) { return hold.feed > absl::ZeroDuration(); });
  if (!checker_.strict() || !is_young || !feeds) abandon_next_ = late;
  Move(0);
}

void SessionClient::MoveWhileRevoked(LossReason reason) {
  const bool only_waits = std::ranges::all_of(requests(), [this](const Request& request) {
    return request.command.has_acquire() &&
           !std::ranges::count(holds(), request.command.acquire().owner(), &Hold::owner);
  });
  if (Current() == nullptr || !only_waits) return;
  const size_t address = Current()->address;
  Nanos away = 60 * kMillisecond;
  if (reason == LossReason::kSessionClosed) {
    checker_.AllowLosses(reason);
    // It returns as soon as the close has succeeded.
    Current()->daemon->Call(link(address).Connect(&process()),
                            engine::CloseSession{{}, session_->machine.opened().session_id()},
                            InSession([this](const engine::Event& event) {
                              if (ResultOf<engine::CloseSessionAnswer>(event) != nullptr) DialNow();
                            }));
  }
  for (const Hold& hold : holds()) {
    if (reason == LossReason::kFeedMissed) {
      if (hold.feed == absl::ZeroDuration()) continue;
      away = 60 * kMillisecond + ToNanos(hold.feed);
    }
    checker_.ExpectLoss(hold.hold_id, reason);
    const size_t any = fleet_.AnyAddress();
    if (reason != LossReason::kForced) continue;
    Daemon* const daemon = fleet_.At(any) != nullptr ? fleet_.At(any) : Current()->daemon;
    daemon->Call(link(any).Connect(&process()),
                 engine::ForceRelease{{}, hold.name, hold.hold_id, false, ""},
                 [](const engine::Event& /*event*/) {});
  }
  Move(away);
}

void SessionClient::EditResume(Stream& stream, v1::SessionRequest& message) {
  v1::SessionOpen& open = *message.mutable_open();
  // A known limit leaves a hold that only the session's end releases: an old client sends no
  // counts, by which a daemon would notice a lost re-entry or inner release.
  session_->may_have_stray_holds |= style_.old_version;
  if (style_.old_version) {
    open.mutable_resume()->clear_store_id();
    for (v1::KnownHold& known : *open.mutable_resume()->mutable_holds()) {
      known.clear_count();
      known.clear_valid();
    }
  }
  if (!style_.fragile || style_.kind != Kind::kDefault) return;
  // Some libraries do not repeat a re-entry whose caller has given up.
  auto& commands = *message.mutable_commands();
  for (auto command = commands.begin(); command != commands.end();) {
    if (!std::ranges::count(holds(), command->acquire().owner(), &Hold::owner) ||
        world_.Chance(0.5)) {
      ++command;
      continue;
    }
    checker_.Count("re-entries that are not repeated");
    stream.omitted.push_back(command->request_id());
    command = commands.erase(command);
  }
}

void SessionClient::AbandonAttempt(Stream& stream, const v1::SessionResume& resume, Nanos late) {
  checker_.Count("abandoned resumes");
  world_.Note(name(), " abandons its attempt, which is late by ms ", late / kMillisecond);
  for (const v1::KnownHold& known : resume.holds()) {
    const Nanos lease = ToNanos(client::FromMessage(known.lease()));
    if (known.has_valid()) checker_.AllowReclaim(known.hold_id(), world_.now() + late + lease);
  }
  stream.connection->requests().Stall(late);
  stream.connection->responses().Stall(late + kSecond);
  world_.After(0, [this, server = stream.server, connection = stream.connection] {
    connection->requests().Stall(world_.Millis(0, 30));
    if (style_.old_version && world_.Chance(0.3)) server->Send(std::nullopt);
    connection->Break();
  });
}

void SessionClient::DialNow() {
  dials_from_ = 0;
  for (const auto& [id, stream] : std::map(session_->streams)) {
    if (stream.connection == nullptr) Dial(id, stream.address);
  }
}

void SessionClient::RepeatLater(const v1::SessionCommand& command, const v1::SessionReply& reply) {
  const bool is_granted = reply.acquire().has_grant() && !command.acquire().command_id().empty();
  const bool is_released = reply.has_release() && !command.release().command_id().empty();
  if (Current() == nullptr || !(is_granted || is_released)) return;
  process().After(world_.Millis(0, 600),
                  InSession([this, command, hold_id = reply.acquire().grant().hold_id(),
                             server = Current()->server] {
                    if (Current() == nullptr || Current()->server != server) return;
                    v1::SessionRequest message;
                    AddRepeat(command, message);
                    session_->repeated[last_repeat_id_] = hold_id;
                    server->Send(std::move(message));
                  }));
}

void SessionClient::AddRepeat(v1::SessionCommand command, v1::SessionRequest& message) {
  checker_.Count("commands repeated on one stream");
  command.set_request_id(++last_repeat_id_);
  *message.add_commands() = std::move(command);
}

// The machine finds most losses by its own clock, but a daemon must report them as well.
void SessionClient::CheckLossesAreNotified() {
  const Stream* const stream = Current();
  if (checker_.store() == nullptr || stream == nullptr) return;
  for (const Hold& hold : unacknowledged()) {
    if (session_->notified.contains(hold.hold_id) || hold.asked_at < stream->opened_at) continue;
    if (checker_.store()->FindHold(hold.name, hold.hold_id) != nullptr) continue;
    const Nanos since =
        session_->missing_since.try_emplace(hold.hold_id, world_.now()).first->second;
    if (world_.now() - since > 2 * ToNanos(hold.lease) + 2 * kSecond &&
        !stream->daemon->process().FrozenSince(hold.asked_at) && !process().FrozenSince(since)) {
      Fail("was not notified that ", hold.hold_id, " is lost");
    }
  }
}

}  // namespace holdfast::sim
