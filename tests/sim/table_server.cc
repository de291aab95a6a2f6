// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/table_server.h"

#include <deque>
#include <set>
#include <utility>

#include "src/base/limits.h"
#include "src/store/redis/failover/recent_changes.h"

namespace holdfast::sim {

// One daemon's connection, with the state of both its ends.
class TableServer::Client final : public Store, private Socket {
 public:
  Client(TableServer* server, std::string daemon, Process* process, Link* link)
      : Socket(link),
        server_(*server),
        world_(server->world_),
        daemon_(std::move(daemon)),
        process_(*process),
        link_(*link) {}

  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    Open();
    Beat();
    return absl::OkStatus();
  }
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override;
  std::string Describe() const override { return "simulated"; }
  void Stop() override {}

  // `flushed`: the connection stays open.
  void OnDataLost(bool flushed);
  void Notify(const StoreEvent& event);
  BootTime blocks_grace_until() const { return blocks_grace_until_; }
  size_t subscriptions() const { return process_.alive() ? subscribed_.size() : 0; }

 private:
  void Open();
  void Beat();
  void Break() override;
  void ReportDataLoss(uint64_t incarnation);
  void Serve(const std::vector<StoreRequest>& batch);
  void OnReclaimed(const ReclaimedOp& op);
  void NoteRelease(const StoreRequest& request, const StoreReply& reply);
  void NotePromise(const StoreRequest& request, const StoreReply& reply);
  void Respond(World::Action&& action);

  TableServer& server_;
  World& world_;
  const std::string daemon_;
  Process& process_;
  Link& link_;

  // The daemon's side.
  StoreListener* listener_ = nullptr;
  uint64_t used_socket_ = 0;  // 0: down
  uint64_t incarnation_ = 0;
  uint64_t forgets_ = 0;
  std::vector<StoreRequest> queue_;
  std::deque<uint64_t> in_flight_;

  // The server's side.
  uint64_t socket_ = 0;  // 0: closed
  uint64_t sockets_ = 0;
  std::set<KeyName> subscribed_;
  redis::RecentChanges releases_;
  BootTime granted_until_;
  BootTime sessionless_until_;
  BootTime blocks_grace_until_;
};

TableServer::TableServer(World* world, Kind kind, absl::Duration max_lease, double drift)
    : world_(*world),
      kind_(kind),
      clock_(RandomClock(world, drift)),
      max_lease_(max_lease),
      table_(std::make_unique<table::LockTable>(static_cast<TokenSource*>(this))),
      replica_(kMaxKeys) {
  if (kind == Kind::kReplicated) Replicate();
}

std::unique_ptr<Store> TableServer::Connect(const std::string& daemon, Process* process,
                                            Link* link) {
  auto client = std::make_unique<Client>(this, daemon, process, link);
  clients_.push_back(client.get());
  return client;
}

std::optional<int64_t> TableServer::Next() {
  const int64_t millis = (Now().nanos() + wall_clock_ahead_) / kMillisecond;
  last_token_ = std::max(last_token_ + 1, millis * limits::kTokensPerMilli);
  return last_token_;
}

void TableServer::Replicate() {
  for (int key = 0; key < kMaxKeys; ++key) {
    const table::KeyRecord* const record = table_->Find(KeyAt(key));
    replica_[key] = record != nullptr ? std::optional(*record) : std::nullopt;
  }
  world_.After(world_.Millis(100, 3000), [this] { Replicate(); });
}

void TableServer::LoseData() {
  if (kind_ == Kind::kReplicated && world_.Chance(0.75)) {
    world_.Note("a replica is promoted");
  } else {
    world_.Note("a server loses all its data");
    replica_.assign(kMaxKeys, std::nullopt);
    grace_at_least_ = Now() + max_lease_;
    if (kind_ == Kind::kPlain) last_token_ = 0;  // the clocks of other kinds can be hours apart
  }
  ++incarnation_;
  lost_data_at_ = world_.now();
  table_ = std::make_unique<table::LockTable>(static_cast<TokenSource*>(this));
  for (int key = 0; key < kMaxKeys; ++key) table_->Restore(KeyAt(key), replica_[key]);
  const bool flushed = kind_ == Kind::kPlain && world_.Chance(0.5);
  for (Client* client : clients_) client->OnDataLost(flushed);
  UpdateGrace();
}

void TableServer::UpdateGrace() {
  grace_until_ = grace_at_least_;
  for (const Client* client : clients_) {
    grace_until_ = std::max(grace_until_, client->blocks_grace_until());
  }
  table_->SetGrace(grace_until_);
  world_.Note("the grace period lasts ", absl::FormatDuration(grace_until_ - Now()));
  world_.After(clock_.TrueDelay(ToNanos(grace_until_ - Now())) + kMillisecond, [this] {
    if (!in_grace()) Broadcast({StoreEvent::Kind::kGrace, {}, {}, ""});
  });
}

StoreReply TableServer::Apply(const StoreRequest& request, bool followed) {
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  // In Redis, old data does not prove that an owner still holds the key.
  if (kind_ != Kind::kPlain && acquire != nullptr && in_grace() && !acquire->passes_grace()) {
    return {request.id, InGrace{grace_until_ - Now()}};
  }
  if (watcher_ != nullptr) watcher_->BeforeRequest(request);
  StoreReply reply = table_->Apply(request, Now(), followed);
  if (watcher_ != nullptr) watcher_->AfterRequest(request, reply);
  const auto* force = std::get_if<ForceOp>(&request.op);
  if (force != nullptr && !force->epoch && force->within == absl::InfiniteDuration()) {
    Broadcast({StoreEvent::Kind::kForced, force->name, {}, "", {}, force->hold_id});
  }
  return reply;
}

std::optional<StoreFailure> TableServer::Refusal(const StoreRequest& request) {
  const bool reads = std::holds_alternative<InspectOp>(request.op) ||
                     std::holds_alternative<SubscribeOp>(request.op);
  if (reads || (world_.now() >= refuses_until_ && !Happens(faults_.refuse))) return std::nullopt;
  ++refusals_;
  world_.Note("the store refuses a request of kind ", request.op.index());
  if (world_.Chance(0.1)) {
    Apply(request, /*followed=*/false);
    return StoreFailure{StoreFailureKind::kRefused, true, "an error after the write"};
  }
  if (world_.Chance(0.3)) return StoreFailure{StoreFailureKind::kOutOfMemory, false, "full"};
  return StoreFailure{StoreFailureKind::kRefused, world_.Chance(0.3), "read-only"};
}

void TableServer::Broadcast(const StoreEvent& event) {
  for (Client* client : clients_) client->Notify(event);
}

void TableServer::WakeSubscribers() {
  for (const table::LockTable::Freed& freed : table_->TakeFreed()) {
    Broadcast({StoreEvent::Kind::kWake, freed.name, {}, "", freed.daemon});
  }
}

const table::HoldRecord* TableServer::FindHold(const KeyName& name,
                                               absl::string_view hold_id) const {
  const table::KeyRecord* const record = table_->Find(name);
  if (record == nullptr) return nullptr;
  for (const table::HoldRecord& hold : record->holds) {
    if (hold.hold_id == hold_id && hold.deadline > Now()) return &hold;
  }
  return nullptr;
}

size_t TableServer::CountLeftovers() {
  table_->DropExpired(Now(), kMaxKeys);
  WakeSubscribers();
  size_t count = table_->size();
  for (const Client* client : clients_) count += client->subscriptions();
  return count;
}

void TableServer::Client::Open() {
  if (link_.refuses_for() > 0) {
    return process_.After(link_.refuses_for() + world_.Millis(5, 400), [this] { Open(); });
  }
  socket_ = ++sockets_;
  const absl::Duration grace = server_.grace_until_ - server_.Now();
  Respond([this, socket = socket_, incarnation = server_.incarnation_, grace] {
    used_socket_ = socket;
    listener_->OnStoreEvent({StoreEvent::Kind::kUp, {}, {}, ""});
    ReportDataLoss(incarnation);
    if (grace > absl::ZeroDuration()) {
      listener_->OnStoreEvent({StoreEvent::Kind::kGrace, {}, grace, ""});
    }
  });
}

void TableServer::Client::ReportDataLoss(uint64_t incarnation) {
  const uint64_t before = std::exchange(incarnation_, incarnation);
  if (before == 0 || before == incarnation) return;
  ++forgets_;
  listener_->OnStoreEvent({StoreEvent::Kind::kForgot, {}, {}, ""});
}

void TableServer::Client::Beat() {
  requests().Send([this, socket = used_socket_] {
    if (socket != 0 && socket == socket_) server_.table_->Beat(daemon_, server_.Now());
  });
  process_.After(ToNanos(limits::kDaemonBeat), [this] { Beat(); });
}

void TableServer::Client::Break() {
  if (std::exchange(socket_, 0) == 0) return;
  subscribed_.clear();
  process_.Run([this] {
    world_.Note(daemon_, " loses its store connection");
    used_socket_ = 0;
    for (const uint64_t id : std::exchange(in_flight_, {})) {
      listener_->OnStoreReply({id, StoreFailure{StoreFailureKind::kUnreachable, true, "broken"}});
    }
    listener_->OnStoreEvent({StoreEvent::Kind::kDown, {}, {}, ""});
    process_.After(world_.Millis(5, server_.kind_ == Kind::kPlain ? 400 : 150), [this] { Open(); });
  });
}

void TableServer::Client::OnDataLost(bool flushed) {
  if (server_.kind_ != Kind::kPlain) {
    blocks_grace_until_ = granted_until_;
    releases_.set_restoring(true);
  }
  if (!flushed) return Break();
  // It arrives before any response from the new data.
  Respond([this, incarnation = server_.incarnation_] { ReportDataLoss(incarnation); });
}

void TableServer::Client::Notify(const StoreEvent& event) {
  if (event.kind == StoreEvent::Kind::kWake && !subscribed_.contains(event.name)) return;
  if (event.kind != StoreEvent::Kind::kGrace &&
      server_.Happens(server_.faults_.lose_notification)) {
    return;
  }
  Respond([this, event] { listener_->OnStoreEvent(event); });
}

void TableServer::Client::Respond(World::Action&& action) {
  if (socket_ == 0 || !process_.alive()) return;
  responses().Send([this, socket = socket_, action = std::move(action)]() mutable {
    if (socket == socket_) process_.Run(std::move(action));
  });
}

void TableServer::Client::Flush() {
  std::vector<StoreRequest> batch = std::exchange(queue_, {});
  for (const StoreRequest& request : batch) {
    if (!HasAnswer(request)) continue;
    if (used_socket_ != 0) {
      in_flight_.push_back(request.id);
    } else {
      listener_->OnStoreReply(
          {request.id, StoreFailure{StoreFailureKind::kUnreachable, false, "down"}});
    }
  }
  if (batch.empty() || used_socket_ == 0) return;
  if (server_.Happens(server_.faults_.break_connection)) {
    world_.After(world_.Millis(0, 10), [this] { Break(); });
  }
  requests().Send([this, socket = used_socket_, batch = std::move(batch)] {
    // The last requests of a killed daemon may be lost.
    if (!process_.alive() && world_.Chance(0.5)) socket_ = 0;
    if (socket == socket_) Serve(batch);
  });
}

void TableServer::Client::Serve(const std::vector<StoreRequest>& batch) {
  std::vector<StoreReply> replies;
  for (size_t i = 0; i < batch.size(); ++i) {
    const StoreRequest& request = batch[i];
    if (const auto* op = std::get_if<SubscribeOp>(&request.op)) subscribed_.insert(op->name);
    if (const auto* op = std::get_if<UnsubscribeOp>(&request.op)) subscribed_.erase(op->name);
    if (const auto* op = std::get_if<ReclaimedOp>(&request.op)) OnReclaimed(*op);
    if (!HasAnswer(request)) continue;
    if (std::optional<StoreFailure> refusal = server_.Refusal(request)) {
      replies.push_back({request.id, *std::move(refusal)});
      continue;
    }
    replies.push_back(
        server_.Apply(request, i + 1 < batch.size() && FollowsRelease(request, batch[i + 1])));
    NotePromise(request, replies.back());
    NoteRelease(request, replies.back());
  }
  Respond([this, replies = std::move(replies)]() mutable {
    for (StoreReply& reply : replies) {
      std::erase(in_flight_, reply.id);
      if (server_.Happens(server_.faults_.repeat_response)) listener_->OnStoreReply(reply);
      listener_->OnStoreReply(std::move(reply));
    }
  });
  server_.WakeSubscribers();
}

void TableServer::Client::OnReclaimed(const ReclaimedOp& op) {
  if (server_.kind_ == Kind::kPlain || op.forgets != forgets_) return;
  if (incarnation_ == server_.incarnation_) releases_.set_restoring(false);
  // Otherwise a retried acquire would get an ended hold and its old token.
  for (auto& change : releases_.Take(BootTime(), server_.Now()).changes) {
    const StoreRequest repeat{0, std::move(change.op)};
    NoteRelease(repeat, server_.Apply(repeat, /*followed=*/false));
  }
  const BootTime unclaimed = std::max(sessionless_until_, server_.Now() + op.unclaimed_for);
  blocks_grace_until_ = std::min(blocks_grace_until_, unclaimed);
  server_.UpdateGrace();
}

void TableServer::Client::NoteRelease(const StoreRequest& request, const StoreReply& reply) {
  if (server_.kind_ == Kind::kPlain) return;
  const bool releases = std::holds_alternative<ReleaseOp>(request.op);
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  const bool may_redo = acquire != nullptr && !acquire->hold.session.empty();
  if (releases || may_redo) releases_.Note(request, reply.result, server_.Now());
}

void TableServer::Client::NotePromise(const StoreRequest& request, const StoreReply& reply) {
  const auto note = [this](const HoldRef& hold, absl::Duration lease) {
    const BootTime until = server_.Now() + lease;
    granted_until_ = std::max(granted_until_, until);
    if (hold.session.empty()) sessionless_until_ = std::max(sessionless_until_, until);
  };
  if (const auto* granted = std::get_if<Granted>(&reply.result)) {
    note(std::get<AcquireOp>(request.op).hold, granted->lease_remaining);
  } else if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    note(std::get<RenewOp>(request.op).hold, renewed->lease_remaining);
  }
}

}  // namespace holdfast::sim
