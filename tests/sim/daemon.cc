// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/daemon.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "src/base/limits.h"
#include "src/engine/telemetry/telemetry.h"

namespace holdfast::sim {
namespace {

constexpr const char* kPrincipal = "sim";
constexpr const char* kCredential = "token";
// How late a timer may fire, beyond the drift of its clock.
constexpr Nanos kTimerSlack = 40 * kMillisecond;

Nanos WithDrift(Nanos time) { return time + time / 50 + kTimerSlack; }

template <typename Use>
void WithHead(engine::Command& command, const Use& use) {
  std::visit(
      [&](auto& body) {
        if constexpr (requires { body.head; }) use(body);
      },
      command);
}

}  // namespace

ServerStream::ServerStream(Daemon* daemon, uint64_t channel, Connection* connection,
                           Listener listener)
    : daemon_(*daemon),
      channel_(channel),
      connection_(*connection),
      listener_(std::move(listener)),
      handshake_(&daemon->handshake_options_, this,
                 {channel, channel, kPrincipal, HasPolicy() ? kPrincipal : "", kCredential},
                 daemon->process_.Now()) {
  connection_.daemon = {&daemon->process_, [this] { OnBreak(); }};
}

IdSource& ServerStream::Ids() { return daemon_.ids_; }

// Later than the wall clock of any simulated store.
int64_t ServerStream::UnixMillis() const {
  return limits::kTokenEpochUnixMillis + absl::ToInt64Milliseconds(absl::Hours(200));
}

bool ServerStream::HasPolicy() const { return daemon_.options_.engine.policy != nullptr; }

std::shared_ptr<const engine::DirectPeer> ServerStream::WatchProcess(
    const v1::ClientProcess& process) {
  if (process.pid() == 0) return nullptr;
  return {std::shared_ptr<void>(), static_cast<const DirectPeer*>(this)};
}

void ServerStream::Send(std::optional<v1::SessionRequest> message) {
  connection_.ToDaemon([this, message = std::move(message)]() mutable {
    unread_.push_back(std::move(message));
    Read();
  });
}

void ServerStream::Read() {
  while (!unread_.empty() && !handshake_.is_opening() && !handshake_.end().has_value()) {
    std::optional<v1::SessionRequest> message = std::move(unread_.front());
    unread_.pop_front();
    const BootTime now = daemon_.process_.Now();
    if (!message.has_value()) return Apply(handshake_.OnReadEnd(now));
    handshake_.NoteHeard(now);
    Apply(handshake_.OnRequest(handshake_.Decode(*message, {}, now)));
  }
}

void ServerStream::Deliver(absl::Span<engine::Event> events) {
  if (finished_) return;
  Apply(handshake_.OnEvents(events));
  Read();
}

void ServerStream::OnBreak() {
  // A daemon that wakes acts on a stream's old messages before it reads the reset behind them.
  World& world = daemon_.world_;
  if (daemon_.process_.FrozenSince(world.now() - 30 * kMillisecond) && world.Chance(0.7)) {
    return daemon_.process_.After(world.Millis(1, 10), [this] { OnBreak(); });
  }
  if (std::exchange(finished_, true)) return;
  const BootTime now = daemon_.process_.Now();
  // gRPC reports the failed read and the cancellation in either order.
  if (!handshake_.is_opening() && daemon_.world_.Chance(0.5)) Apply(handshake_.OnReadEnd(now));
  Apply(handshake_.OnCancel(now));
  Apply(handshake_.OnDone(/*cancelled=*/true, now));
}

void ServerStream::Apply(server::Handshake::Effects effects) {
  v1::SessionResponse response;
  for (const engine::Event& event : effects.events)
    handshake_.Encode(event, *response.add_events());
  for (const engine::Event& event : effects.forwarded) {
    handshake_.Encode(event, *response.add_events());
  }
  if (response.events_size() > 0 && !finished_) {
    connection_.ToClient(
        [this, response = std::move(response)]() mutable { listener_.on_message(response); });
  }
  for (engine::Command& command : effects.before) daemon_.Handle(std::move(command));
  for (engine::Command& command : effects.commands) daemon_.Handle(std::move(command));
  for (engine::Command& command : effects.after) daemon_.Handle(std::move(command));
  const std::optional<absl::Status>& end = handshake_.end();
  if (!end.has_value() || std::exchange(finished_, true)) return;
  daemon_.world_.Note(daemon_.name_, " ends stream ", channel_, ": ", end->message());
  connection_.ToClient([this, status = *end] { listener_.on_status(status); });
  connection_.CloseByDaemon();
  Apply(handshake_.OnDone(/*cancelled=*/false, daemon_.process_.Now()));
}

Daemon::Daemon(World* world, const DaemonOptions& options, Backend* backend, Link* store_link,
               Checker* checker, size_t number)
    : world_(*world),
      options_(options),
      checker_(*checker),
      name_(absl::StrFormat("node%03d.", number)),
      handshake_options_{name_, "default", options.engine.max_lease,
                         options.engine.default_max_hold, options.behind_proxy},
      process_(world, options.drift, [this] { Iterate(); }),
      ids_(name_),
      engine_(options.engine, &ids_),
      store_(backend->Connect(name_, &process_, store_link)),
      alarm_(process_.Alarms()([] {})) {
  const absl::Status started = store_->Start(this);
  if (!started.ok()) checker_.Fail(started.ToString());
}

ServerStream& Daemon::Accept(Connection& connection, ServerStream::Listener listener) {
  ServerStream& stream =
      streams_.emplace_back(this, channels_.size() + 1, &connection, std::move(listener));
  channels_.push_back({&connection, &stream});
  return stream;
}

void Daemon::Call(Connection& connection, engine::Command command, OnReply on_reply) {
  channels_.push_back({&connection, nullptr, std::move(on_reply)});
  const uint64_t channel = channels_.size();
  connection.daemon = {&process_, [this, channel] { Handle(engine::ChannelClosed{channel}); }};
  connection.ToDaemon([this, channel, command = std::move(command)]() mutable {
    WithHead(command, [&](auto& body) {
      body.head = {{channel, 1}, kPrincipal, process_.Now(), channel, kCredential};
    });
    Handle(std::move(command));
  });
}

void Daemon::Kill() {
  if (!process_.alive()) return;
  world_.Note(name_, " exits");
  process_.Kill();
  for (const Channel& channel : channels_) {
    if (!channel.connection->daemon.closed) channel.connection->CloseByDaemon();
  }
}

void Daemon::Freeze(Nanos time) {
  world_.Note(name_, " is frozen for ms ", time / kMillisecond);
  checker_.Count("daemon freezes");
  process_.Freeze(time);
  // When it wakes, it may get responses from the store before it reads from its clients.
  for (const Channel& channel : channels_) {
    if (!channel.connection->daemon.closed)
      channel.connection->requests().Stall(time + world_.Millis(0, 20));
  }
}

void Daemon::Drain(absl::Duration limit, Nanos exit_delay) {
  world_.Note(name_, " drains");
  checker_.Count("drains");
  exit_delay_ = exit_delay;
  process_.Run([this, limit] { Handle(engine::Drain{process_.Now(), limit}); });
}

void Daemon::SetPolicy(std::shared_ptr<const engine::AccessPolicy> policy) {
  process_.Run([this, policy = std::move(policy)] { Handle(engine::SetPolicy{policy}); });
}

void Daemon::Handle(engine::Command command) {
  WithHead(command, [this](const auto& body) {
    Awaited awaited{world_.now()};
    if constexpr (requires { body.wait; }) {
      // A repeat shares the response of a copy in progress, and a try waits for the store.
      if (body.wait == absl::ZeroDuration()) tries_.insert(std::string(body.command_id.view()));
      if (!tries_.contains(std::string(body.command_id.view()))) awaited.wait = ToNanos(body.wait);
    }
    awaited_[{body.head.reply_to.channel, body.head.reply_to.request_id}] = awaited;
  });
  if (const auto* open = std::get_if<engine::OpenSession>(&command)) {
    Channel& channel = channels_.at(open->head.reply_to.channel - 1);
    channel.session = open->session_id;
    const absl::Duration ttl = open->ttl.value_or(limits::kDefaultTtl);
    channel.resumes = open->resume;
    channel.has_grace = open->reconnect_grace > absl::ZeroDuration();
    // A direct client may rely on its leases instead.
    if (open->direct == nullptr && ttl > absl::ZeroDuration()) {
      channel.lifetime = ToNanos(std::max(ttl, open->reconnect_grace));
    }
    NoteAlive(channel);
  } else if (const auto* acquire = std::get_if<engine::Acquire>(&command)) {
    queue_checks_.OnAcquire(*acquire, channels_.at(acquire->head.reply_to.channel - 1).resumes);
  } else if (const auto* ping = std::get_if<engine::Ping>(&command)) {
    NoteAlive(channels_.at(ping->head.reply_to.channel - 1));
  } else if (const auto* closed = std::get_if<engine::ChannelClosed>(&command)) {
    // A reconnect grace counts from the break.
    const Channel& channel = channels_.at(closed->channel - 1);
    if (channel.has_grace) NoteAlive(channel);
    queue_checks_.OnChannelClosed(closed->channel);
  }
  engine_.Handle(std::move(command), process_.Now());
}

void Daemon::NoteAlive(const Channel& channel) {
  if (channel.session.empty()) return;
  Nanos& until = renewable_until_[channel.session];
  until = channel.lifetime == 0 ? INT64_MAX
                                : std::max(until, world_.now() + WithDrift(channel.lifetime));
}

void Daemon::OnStoreReply(StoreReply reply) {
  if (const auto request = requests_.extract(reply.id)) {
    const auto& [hold_id, sent_at] = request.mapped();
    const auto* renewed = std::get_if<Renewed>(&reply.result);
    if (renewed != nullptr)
      checker_.OnRenewed(hold_id, sent_at + ToNanos(renewed->lease_remaining));
    world_.Note("  ", name_, " result ", reply.result.index(), " for ", hold_id);
  }
  queue_checks_.OnReply(reply);
  engine_.OnStoreReply(std::move(reply), process_.Now());
  if (!options_.partial_stalls || ++store_replies_ % 5 != 0) return;
  StoreEvent stall{StoreEvent::Kind::kPartialStall, {}, {}, ""};
  stall.stalled = store_replies_ % 10 != 0;
  engine_.OnStoreEvent(stall, process_.Now());
}

void Daemon::OnStoreEvent(StoreEvent event) {
  const bool is_up = event.kind == StoreEvent::Kind::kUp;
  // With three keys, only a tiny window is ever full.
  if (is_up && options_.tiny_window) event.window = static_cast<size_t>(world_.Between(0, 2));
  // The checker watches every key.
  if (event.kind != StoreEvent::Kind::kAudience) engine_.OnStoreEvent(event, process_.Now());
  if (!is_up) return;
  StoreEvent audience{StoreEvent::Kind::kAudience, {}, {}, ""};
  audience.watched = true;
  engine_.OnStoreEvent(audience, process_.Now());
}

void Daemon::Submit(StoreRequest request) {
  if (const auto* tell = std::get_if<TellOp>(&request.op)) {
    if (tell->news.kind != KeyNews::Kind::kLost) return;
    return ReportLoss(tell->news.hold_id, tell->news.token, tell->news.reason, "watchers");
  }
  std::visit(
      [&](const auto& op) {
        if constexpr (requires { op.hold; }) {
          requests_[request.id] = {op.hold.hold_id, world_.now()};
          world_.Note("  ", name_, " op ", request.op.index(), " on ", op.hold.name.key, " ",
                      op.hold.hold_id, " of ", op.hold.owner, ", epoch ", op.hold.epoch);
        }
      },
      request.op);
  if (const auto* release = std::get_if<ReleaseOp>(&request.op)) {
    released_.insert(release->hold.hold_id);
  }
  const auto* renew = std::get_if<RenewOp>(&request.op);
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  const bool reclaims = acquire != nullptr && acquire->is<operation::Reclaim>();
  if (renew != nullptr || reclaims) {
    const HoldRef& hold = reclaims ? acquire->hold : renew->hold;
    const auto until = renewable_until_.find(hold.session);
    if (until != renewable_until_.end() && until->second < world_.now() &&
        !process_.FrozenSince(until->second)) {
      checker_.Fail(hold.hold_id, " is renewed for a client that has been silent for its TTL");
    }
  }
  queue_checks_.OnRequest(request);
  store_->Submit(std::move(request));
}

void Daemon::Deliver(engine::Event& event) {
  if (std::holds_alternative<engine::DrainDone>(event.body)) {
    return world_.After(world_.Between(0, exit_delay_), [this] { Kill(); });
  }
  world_.Mix(event.channel << 8 | event.body.index());
  if (options_.promises != nullptr) options_.promises->OnEvent(event);
  CheckResponse(event);
  queue_checks_.OnEvent(event);
  Channel& channel = channels_.at(event.channel - 1);
  if (const auto* opened = std::get_if<engine::SessionOpened>(&event.body)) {
    channel.session = opened->session_id;
    NoteAlive(channel);
  }
  if (channel.stream != nullptr) return channel.stream->Deliver({&event, 1});
  if (channel.connection->daemon.closed) return;
  channel.connection->ToClient([&channel, event = std::move(event)] {
    channel.connection->client.closed = true;
    channel.on_reply(event);
  });
  channel.connection->CloseByDaemon();
}

void Daemon::CheckResponse(const engine::Event& event) {
  const auto* reply = std::get_if<engine::Reply>(&event.body);
  const auto* pong = std::get_if<engine::Pong>(&event.body);
  if (reply == nullptr && pong == nullptr) return;
  const uint64_t request_id = reply != nullptr ? reply->request_id : pong->request_id;
  const auto request = awaited_.extract({event.channel, request_id});
  if (request.empty()) return checker_.Fail(name_, " responds to no request: ", request_id);
  const auto [since, wait] = request.mapped();
  if (wait > 0 && world_.now() - since > WithDrift(wait) + options_.wait_slack &&
      !process_.FrozenSince(since)) {
    checker_.Fail(name_, " ends a wait of ms ", wait / kMillisecond, " after ms ",
                  (world_.now() - since) / kMillisecond);
  }
}

void Daemon::ReportLoss(const std::string& hold_id, int64_t token, LossReason reason,
                        const char* to_whom) {
  checker_.OnLossReported(hold_id, token, reason, to_whom);
}

void Daemon::ReportIncidents() {
  const engine::EventRing& incidents = engine_.telemetry().history.incidents;
  for (; incidents_seen_ < incidents.end(); ++incidents_seen_) {
    const engine::HistoryEvent& event = incidents[incidents_seen_];
    if (event.kind != engine::HistoryEvent::Kind::kLost) continue;
    ++losses_seen_;
    ReportLoss(event.hold_id, event.token, event.reason, "the history");
  }
}

void Daemon::CheckLossCounters() {
  uint64_t counted = 0;
  for (const auto& ns : engine_.telemetry().Snapshot(process_.Now()).namespaces) {
    for (const uint64_t losses : ns.losses) counted += losses;
  }
  if (counted != losses_seen_) {
    checker_.Fail(name_, " counts ", counted, " losses, but its history has ", losses_seen_);
  }
}

void Daemon::Iterate() {
  if (engine_.NextDeadline() <= process_.Now()) engine_.Advance(process_.Now());
  store_->Flush();
  for (engine::Output out = engine_.TakeOutput(); !out.empty(); out = engine_.TakeOutput()) {
    for (StoreRequest& request : out.requests) Submit(std::move(request));
    for (engine::Event& event : out.events) Deliver(event);
    store_->Flush();
  }
  ReportIncidents();
  if (++iterations_ % options_.iterations_per_check == 0) {
    if (const auto wrong = engine_.FindInconsistency()) checker_.Fail(name_, " ", *wrong);
  }
  if (!engine_.NextDeadline().is_infinite()) alarm_->Set(engine_.NextDeadline() - process_.Now());
}

}  // namespace holdfast::sim
