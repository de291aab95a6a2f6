// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fleet/session_client.h"
#include "src/base/epoch.h"
#include "src/base/status.h"

namespace holdfast::sim::fleet {
namespace {

constexpr absl::Duration kSessionTtl = absl::Seconds(2);
constexpr absl::Duration kReconnectGrace = absl::Milliseconds(2500);
constexpr Nanos kOpenTimeout = 300 * kMillisecond;
// Only a client that is away for longer misses a feed.
constexpr absl::Duration kFeed = absl::Milliseconds(1000);

}  // namespace

SessionClient::SessionClient(const Workload* workload, size_t number, Clients kind)
    : workload_(*workload),
      world_(*workload->world),
      clock_(RandomClock(&world_)),
      name_(absl::StrCat("session-client-", number)),
      confirms_at_once_(kind == Clients::kDefault || world_.Chance(0.6)),
      kind_(kind),
      local_(kind == Clients::kDefault && world_.Chance(0.6)),
      ttl_(local_ && world_.Chance(0.2) ? absl::ZeroDuration() : kSessionTtl) {
  workload_.checker->Add(this);
  Move(10 * kMillisecond);
  Work();
}

const engine::Grant* SessionClient::ValidGrant(int key) {
  Lock& lock = locks_.at(key);
  if (!lock.validity.has_value() || !workload_.running) return nullptr;
  if (clock_.Now() < std::min(lock.validity->until(), session_->until())) return &lock.grant;
  Lose(lock, LossReason::kLeaseExpired);
  return nullptr;
}

void SessionClient::Lose(Lock& lock, LossReason reason) {
  if (!std::exchange(lock.validity, std::nullopt).has_value()) return;
  if (clock_.Now() >= lock.max_hold_near) return workload_.checker->Count("max holds reached");
  workload_.checker->OnLost(lock.grant, reason);
}

void SessionClient::EndSession() {
  for (Lock& lock : locks_) {
    Lose(lock, LossReason::kSessionClosed);
    lock = Lock();
  }
  session_.reset();
  detached_ = false;
}

void SessionClient::Disconnect(Nanos unnoticed) {
  // Otherwise the client drops the stream itself, and its connection still looks intact.
  if (open_ && peer_ != nullptr && (peer_->broken || world_.Chance(0.7))) {
    peer_->broken = true;
    RelyOnLeases("holds of broken direct streams");
  }
  if (kind_ == Clients::kDetachable && open_ && !detached_) {
    // A broken stream is a cause for the loss, but a drain is not.
    if (!detaching_) locks_ = {};
    EndSession();
  }
  detaching_ = false;
  ++attempt_;
  pings_.clear();
  // An attempt that never opened may be half-closed too.
  const bool half_closes =
      !std::exchange(open_, false) && kind_ != Clients::kDefault && world_.Chance(0.3);
  if (stream_ == nullptr) return;
  world_.Note(name_, " leaves ", stream_->node().name());
  stream_->StallRequests(unnoticed);
  std::exchange(stream_, nullptr)
      ->Close(half_closes ? engine::StreamEnd::kFinished : engine::StreamEnd::kByClient);
}

void SessionClient::Move(Nanos away, Nanos unnoticed) {
  Disconnect(unnoticed);
  world_.After(away, [this, attempt = attempt_] {
    if (attempt == attempt_ && workload_.running) Connect(0);
  });
}

void SessionClient::MoveAfterAbandonedAttempt(Nanos late) {
  workload_.checker->Count("abandoned resumes");
  Disconnect(0);
  Connect(late);
  const Nanos away = world_.Millis(0, 30);
  Move(away, late + world_.Millis(0, 30));
}

void SessionClient::MoveWhileRevoked(LossReason reason) {
  const bool idle = std::none_of(locks_.begin(), locks_.end(), [](const Lock& lock) {
    return lock.known && lock.pending.has_value();
  });
  if (!open_ || !idle) return;
  const auto ignore = [](const engine::Event& /*event*/) {};
  if (reason == LossReason::kSessionClosed) {
    // The Move below starts the next attempt. The client returns as soon as the close succeeds.
    const auto on_closed = [this, attempt = attempt_ + 1](const engine::Event& event) {
      const auto* const reply = std::get_if<engine::Reply>(&event.body);
      if (reply == nullptr || attempt != attempt_ || stream_ != nullptr) return;
      if (std::holds_alternative<engine::CloseSessionAnswer>(reply->result)) Move(0);
    };
    stream_->node().Connect(on_closed)->Send(engine::CloseSession{{}, session_id_});
  }
  for (const Lock& lock : locks_) {
    if (!lock.known || (reason == LossReason::kFeedMissed && lock.request.feed != kFeed)) continue;
    workload_.checker->ExpectLoss(lock.grant, reason);
    if (reason != LossReason::kForced) continue;
    Stream* const call = AnyServing(&world_, *workload_.nodes).Connect(ignore);
    call->Send(engine::ForceRelease{{}, lock.grant.name, lock.grant.hold_id, false, ""});
  }
  Move(60 * kMillisecond + (reason == LossReason::kFeedMissed ? ToNanos(kFeed) : 0));
}

void SessionClient::StallStream(Nanos time) {
  if (stream_ == nullptr) return;
  world_.Chance(0.5) ? stream_->StallRequests(time) : stream_->StallResponses(time);
}

void SessionClient::Crash() {
  world_.Note(name_, " is killed");
  if (open_ && peer_ != nullptr) {
    workload_.checker->Count("direct clients killed");
    world_.After(100 * kMillisecond, [node = node(), id = session_id_] { node->CheckEnded(id); });
  }
  // The kernel closes its sockets first.
  world_.After(
      world_.Millis(0, 20),
      [exited = std::exchange(exited_, std::make_shared<bool>(false))] { *exited = true; });
  locks_ = {};
  EndSession();
  Move(world_.Millis(0, 100));
}

void SessionClient::Exit() {
  *exited_ = true;
  if (peer_ != nullptr && stream_ != nullptr) stream_->Close(engine::StreamEnd::kByClient);
}

void SessionClient::RelyOnLeases(const char* event) {
  for (int key = 0; key < kKeys; ++key) ValidGrant(key);
  for (const Lock& lock : locks_) {
    if (!lock.validity.has_value()) continue;
    workload_.checker->Count(event);
    session_->ExtendToLeases(lock.validity->until());
  }
}

engine::KnownHold SessionClient::Describe(const Lock& lock) const {
  const engine::Grant& grant = lock.grant;
  engine::KnownHold known{grant.name, grant.owner,       grant.hold_id,     grant.mode,
                          0,          lock.request.feed, lock.request.lease};
  if (kind_ != Clients::kDefault) return known;
  const bool releasing = lock.pending && std::holds_alternative<engine::Release>(*lock.pending);
  known.count = lock.count + (releasing ? 1 : 0);
  if (lock.validity && clock_.Now() < lock.validity->until()) {
    known.valid = engine::ValidGrant{grant.token, lock.max_hold_end - clock_.Now()};
  }
  return known;
}

void SessionClient::Connect(Nanos delay) {
  if (session_.has_value() && session_->until() <= clock_.Now()) EndSession();
  if (!session_.has_value()) {
    session_id_ = absl::StrCat(name_, "/", ++last_id_);
    secret_epoch_ = 0;
  }
  engine::OpenSession open;
  peer_ = nullptr;
  if (local_ && (ttl_ == absl::ZeroDuration() || world_.Chance(0.8))) {
    peer_ = std::make_shared<Peer>();
    peer_->exited = exited_;
  }
  open.direct = peer_;
  open.ttl = ttl_;
  open.detachable = kind_ != Clients::kWithGrace;
  open.survives_breaks = kind_ == Clients::kDefault;
  if (kind_ == Clients::kWithGrace) open.reconnect_grace = kReconnectGrace;
  open.session_id = session_id_;
  open.resume = session_.has_value();
  open.earlier_epoch = secret_epoch_;
  open.epoch = offered_epoch_ = OfferedEpoch(
      secret_epoch_,
      static_cast<uint32_t>(world_.Between(0, 99) * 1000 + static_cast<int64_t>(attempt_)));
  last_ping_ = open_sent_ = clock_.Now();
  std::vector<engine::Command> unanswered;
  for (Lock& lock : locks_) {
    if (lock.known) open.known.push_back(Describe(lock));
    const bool reenters =
        lock.known && lock.pending && std::holds_alternative<engine::Acquire>(*lock.pending);
    if (kind_ == Clients::kDefault && reenters && world_.Chance(0.5)) {
      workload_.checker->Count("re-entries that are not repeated");
      lock.pending.reset();
    }
    if (lock.pending.has_value()) unanswered.push_back(*lock.pending);
    lock.sent = open_sent_;
  }
  stream_ = AnyServing(&world_, *workload_.nodes)
                .Connect([this, attempt = attempt_](const engine::Event& event) {
                  if (attempt == attempt_ && workload_.running) OnEvent(event);
                });
  world_.Note(session_id_, " connects to ", stream_->node().name(), ", ms late ",
              delay / kMillisecond);
  for (const engine::KnownHold& known : open.known) {
    if (delay > 0 && known.valid.has_value()) workload_.checker->OnLateGrant(known, delay);
  }
  stream_->StallRequests(delay);
  stream_->Open(std::move(open), std::move(unanswered));
  world_.After(kOpenTimeout, [this, attempt = attempt_] {
    if (attempt == attempt_ && !open_) Move(0);
  });
}

void SessionClient::OnEvent(const engine::Event& event) {
  // What has expired stays lost, whatever the event says.
  for (int key = 0; key < kKeys; ++key) ValidGrant(key);
  if (session_.has_value() && session_->until() <= clock_.Now()) return Move(0);
  if (const auto* opened = std::get_if<engine::SessionOpened>(&event.body))
    return OnOpened(*opened);
  if (const auto* pong = std::get_if<engine::Pong>(&event.body)) return OnPong(*pong);
  if (const auto* lost = std::get_if<engine::Lost>(&event.body)) return OnLost(*lost);
  if (const auto* reply = std::get_if<engine::Reply>(&event.body)) {
    const auto* status = std::get_if<absl::Status>(&reply->result);
    if (detaching_ && status != nullptr && ReasonOf(*status) == Reason::kDraining) return;
    for (int key = 0; key < kKeys; ++key) {
      if (locks_.at(key).pending && locks_.at(key).pending_id == reply->request_id)
        OnReply(key, *reply);
    }
  } else if (const auto* end = std::get_if<engine::EndStream>(&event.body)) {
    world_.Note(name_, " is disconnected: ", end->status.message());
    if (peer_ != nullptr) peer_->broken = true;
    if (!absl::IsUnavailable(end->status)) EndSession();
    Move(world_.Millis(5, 50));
  } else if (std::holds_alternative<engine::Draining>(event.body)) {
    OnDraining();
  } else if (std::holds_alternative<engine::Detached>(event.body)) {
    OnDetached();
  }
}

void SessionClient::OnDraining() {
  if (kind_ == Clients::kWithGrace) return Move(world_.Millis(5, 50));
  detaching_ = true;
  stream_->Send(engine::Detach{});
}

void SessionClient::OnDetached() {
  world_.Note(name_, " is detached");
  detached_ = true;
  RelyOnLeases("holds detached");
  if (open_ && peer_ != nullptr && world_.Chance(0.3)) return CrashWhileDetached();
  if (world_.Chance(0.3)) return MoveAfterAbandonedAttempt(world_.Millis(0, 400));
  Move(world_.Between(0, workload_.longest_restart));
}

void SessionClient::CrashWhileDetached() {
  for (const Lock& lock : locks_) {
    if (!lock.validity.has_value() || clock_.Now() >= lock.max_hold_near) continue;
    workload_.checker->Count("holds of clients killed while detached");
    world_.After(300 * kMillisecond,
                 [node = node(), id = lock.grant.hold_id] { node->CheckReleased(id); });
  }
  Crash();
}

void SessionClient::OnOpened(const engine::SessionOpened& opened) {
  world_.Note(name_, " is connected");
  open_ = true;
  secret_epoch_ = offered_epoch_;
  detached_ = false;
  const absl::Duration span = kind_ == Clients::kWithGrace ? kReconnectGrace : ttl_;
  if (!session_.has_value()) session_.emplace(open_sent_, span, opened.safety_margin);
  session_->OnResumed(open_sent_);
  const bool same_daemon = std::exchange(last_node_, node()) == node();
  for (const engine::Grant& kept : opened.kept) {
    workload_.checker->OnKept(kept, same_daemon && kind_ == Clients::kDefault);
    for (Lock& lock : locks_) {
      if (lock.validity && lock.grant.hold_id == kept.hold_id)
        lock.validity->OnGrantAgain(open_sent_, TimesOf(kept));
    }
  }
  for (const engine::Lost& lost : opened.lost) OnLost(lost);
  // Like the libraries, it sends the feeds that fell due while it was away.
  for (int key = 0; key < kKeys; ++key) Feed(key);
  confirms_at_once_ ? Ping() : SchedulePing();
}

void SessionClient::OnLost(const engine::Lost& lost) {
  for (Lock& lock : locks_) {
    if (lock.grant.hold_id == lost.hold_id) Lose(lock, lost.reason);
  }
}

void SessionClient::OnReply(int key, const engine::Reply& reply) {
  Lock& lock = locks_.at(key);
  const engine::Command command = *std::exchange(lock.pending, std::nullopt);
  if (!std::holds_alternative<engine::Acquire>(command)) {
    lock.known = lock.count > 0;
    const auto* released = std::get_if<engine::ReleaseAnswer>(&reply.result);
    if (released != nullptr && !lock.known)
      workload_.checker->OnReleased(lock.grant, *lock.request.lease);
    return;
  }
  const auto* grant = std::get_if<engine::Grant>(&reply.result);
  if (grant == nullptr) {
    const auto* status = std::get_if<absl::Status>(&reply.result);
    return world_.Note(lock.request.owner, " is refused k", key, ": ",
                       status != nullptr ? status->message() : "not acquired");
  }
  if (lock.known && grant->hold_id == lock.grant.hold_id) {
    ++lock.count;
    world_.Note(grant->owner, " re-enters ", grant->hold_id, ", count ", grant->hold_count);
    if (lock.validity.has_value()) lock.validity->OnGrantAgain(lock.sent, TimesOf(*grant));
    return workload_.checker->Count("re-entries");
  }
  Lose(lock, LossReason::kStoreLostIt);
  lock.grant = *grant;
  lock.validity.emplace(lock.sent, TimesOf(*grant));
  lock.granted = clock_.Now();
  lock.max_hold_end = lock.granted + grant->max_hold_remaining.value_or(absl::InfiniteDuration());
  lock.max_hold_near = lock.max_hold_end - absl::Milliseconds(200);
  lock.work_until = world_.now() + world_.Between(0, workload_.longest_work);
  lock.count = 1;
  lock.known = true;
  workload_.checker->OnGranted(this, key);
  SchedulePing();
}

void SessionClient::Ping() {
  pings_[++last_id_] = last_ping_ = clock_.Now();
  engine::Ping ping;
  ping.head.reply_to.request_id = last_id_;
  stream_->Send(ping);
  SchedulePing();
}

void SessionClient::SchedulePing() {
  std::optional<absl::Duration> shortest;
  for (const Lock& lock : locks_) {
    if (lock.validity)
      shortest =
          std::min(shortest.value_or(absl::InfiniteDuration()), lock.validity->first_lease());
  }
  const BootTime due = last_ping_ + client::PingInterval(kSessionTtl, shortest, valid_for_);
  world_.After(ToNanos(due - clock_.Now()), [this, timer = ++ping_timer_] {
    if (timer == ping_timer_ && open_ && workload_.running) pings_.size() < 3 ? Ping() : Move(0);
  });
}

void SessionClient::OnPong(const engine::Pong& pong) {
  const BootTime sent = pings_.extract(pong.request_id).mapped();
  client::PongTimes times{pong.valid_for, {}};
  for (const auto& entry : pong.classes)
    times.classes.push_back({entry.lease_class, entry.valid_for, entry.safety_margin});
  session_->OnPong(sent);
  for (Lock& lock : locks_) {
    if (lock.validity && lock.granted < sent) lock.validity->OnPong(sent, times);
  }
  valid_for_ = pong.valid_for;
  SchedulePing();
}

void SessionClient::Work() {
  if (!workload_.running) return;
  for (int key = 0; key < kKeys && open_; ++key) Act(key);
  world_.After(world_.Millis(50, 400), [this] { Work(); });
}

template <typename Command>
void SessionClient::Send(Lock& lock, Command command) {
  command.head.reply_to.request_id = lock.pending_id = ++last_id_;
  if constexpr (requires { command.command_id; }) command.command_id = absl::StrCat(last_id_);
  lock.sent = clock_.Now();
  lock.pending = command;
  stream_->Send(std::move(command));
}

void SessionClient::Feed(int key) {
  const engine::Grant* const held = ValidGrant(key);
  if (held != nullptr && locks_.at(key).request.feed == kFeed)
    stream_->Send(engine::Feed{{}, held->hold_id});
}

void SessionClient::Act(int key) {
  Feed(key);
  Lock& lock = locks_.at(key);
  const engine::Grant* const held = ValidGrant(key);
  if (lock.pending.has_value() || detaching_) return;
  if (lock.known && held == nullptr) {
    lock.count = 0;
    Send(lock, engine::LostAck{{}, lock.grant.hold_id});
  } else if (held != nullptr && world_.now() >= lock.work_until) {
    if (--lock.count == 0) lock.validity.reset();
    world_.Note(name_, " releases ", held->hold_id, ", keeping ", lock.count);
    Send(lock, engine::Release{{}, held->name, held->owner, held->hold_id, "", lock.count > 0});
  } else if (held != nullptr) {
    if (lock.count > 1 || !world_.Chance(0.05)) return;
    Send(lock, lock.request);
    if (kind_ == Clients::kDefault && world_.Chance(0.3)) Move(world_.Millis(0, 20));
  } else if (world_.Chance(0.3)) {
    lock.request = {};
    lock.request.name = KeyAt(key);
    lock.request.owner = absl::StrCat(name_, "-owner-", ++last_id_);
    lock.request.session_id = session_id_;
    lock.request.mode = world_.Chance(0.2) ? Mode::kShared : Mode::kExclusive;
    lock.request.lease = world_.OneOf(workload_.leases);
    lock.request.max_hold = *lock.request.lease * (world_.Chance(0.2) ? 1.4 : 0.0);
    lock.request.wait = absl::Seconds(world_.Between(0, 3));
    if (world_.Chance(0.2)) lock.request.feed = kFeed;
    Send(lock, lock.request);
  }
}

}  // namespace holdfast::sim::fleet
