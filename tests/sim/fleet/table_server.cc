// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fleet/table_server.h"

namespace holdfast::sim::fleet {

TableServer::TableServer(World* world, absl::Duration max_lease)
    : world_(world),
      clock_(RandomClock(world)),
      max_lease_(max_lease),
      tokens_(&clock_),
      table_(std::make_unique<table::LockTable>(&tokens_)),
      replica_(kKeys) {}

std::unique_ptr<Store> TableServer::Connect(Process* process) {
  auto connection = std::make_unique<TableConnection>(this, process);
  connections_.push_back(connection.get());
  return connection;
}

void TableServer::DisturbNetwork() {
  TableConnection& connection = *world_->OneOf(connections_);
  if (world_->Chance(0.3)) return connection.Break();
  Pipe& pipe = world_->Chance(0.6) ? connection.requests_ : connection.responses_;
  pipe.Stall(world_->Millis(50, 1500));
}

void TableServer::Replicate() {
  for (int key = 0; key < kKeys; ++key) {
    const table::KeyRecord* const record = table_->Find(KeyAt(key));
    replica_[key] = record != nullptr ? std::optional(*record) : std::nullopt;
  }
}

void TableServer::Restart() {
  world_->Note("a server restarts empty");
  replica_.assign(kKeys, std::nullopt);
  grace_at_least_ = clock_.Now() + max_lease_;
  Reopen();
}

void TableServer::Promote() {
  world_->Note("a replica is promoted");
  Reopen();
}

void TableServer::Reopen() {
  ++incarnation_;
  table_ = std::make_unique<table::LockTable>(&tokens_);
  for (int key = 0; key < kKeys; ++key) table_->Restore(KeyAt(key), replica_[key]);
  for (TableConnection* connection : connections_) {
    connection->blocks_grace_until_ = connection->granted_until_;
    connection->releases_.set_restoring(true);
    connection->Break();
  }
  UpdateGrace();
}

void TableServer::UpdateGrace() {
  grace_until_ = grace_at_least_;
  for (const TableConnection* connection : connections_) {
    grace_until_ = std::max(grace_until_, connection->blocks_grace_until_);
  }
  table_->SetGrace(grace_until_);
  world_->Note("the grace period lasts ", absl::FormatDuration(grace_until_ - clock_.Now()));
  world_->After(clock_.TrueDelay(ToNanos(grace_until_ - clock_.Now())) + kMillisecond, [this] {
    if (clock_.Now() >= grace_until_) Broadcast({StoreEvent::Kind::kGrace, {}, {}, ""});
  });
}

StoreReply TableServer::Apply(const StoreRequest& request, bool followed) {
  const BootTime now = clock_.Now();
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  // As in Redis, old data does not prove that an owner still holds the key.
  if (acquire != nullptr && now < grace_until_ && !acquire->passes_grace()) {
    return {request.id, InGrace{grace_until_ - now}};
  }
  if (const auto* force = std::get_if<ForceOp>(&request.op); force != nullptr && !force->epoch) {
    Broadcast({StoreEvent::Kind::kForced, force->name, {}, ""});
  }
  return table_->Apply(request, now, followed);
}

void TableServer::Broadcast(const StoreEvent& event) {
  for (TableConnection* to : connections_) {
    if (event.kind == StoreEvent::Kind::kWake && !to->subscribed_.contains(event.name)) continue;
    to->Respond([to, event] { to->listener_->OnStoreEvent(event); });
  }
}

absl::Status TableConnection::Start(StoreListener* listener) {
  listener_ = listener;
  Open();
  return absl::OkStatus();
}

void TableConnection::Open() {
  socket_ = ++sockets_;
  const absl::Duration grace = server_.grace_until_ - server_.clock_.Now();
  Respond([this, socket = socket_, incarnation = server_.incarnation_, grace] {
    used_socket_ = socket;
    listener_->OnStoreEvent({StoreEvent::Kind::kUp, {}, {}, ""});
    const uint64_t before = std::exchange(incarnation_, incarnation);
    if (before != 0 && before != incarnation) {
      ++forgets_;
      listener_->OnStoreEvent({StoreEvent::Kind::kForgot, {}, {}, ""});
    }
    if (grace > absl::ZeroDuration())
      listener_->OnStoreEvent({StoreEvent::Kind::kGrace, {}, grace, ""});
  });
}

void TableConnection::Break() {
  if (std::exchange(socket_, 0) == 0) return;
  subscribed_.clear();
  process_.Run([this] {
    used_socket_ = 0;
    for (const uint64_t id : std::exchange(in_flight_, {})) {
      listener_->OnStoreReply({id, StoreFailure{StoreFailureKind::kUnreachable, true, "broken"}});
    }
    listener_->OnStoreEvent({StoreEvent::Kind::kDown, {}, {}, ""});
    server_.world_->After(server_.world_->Millis(5, 150), [this] { Open(); });
  });
}

void TableConnection::Respond(World::Action action) {
  if (socket_ == 0 || !process_.alive()) return;
  responses_.Send([this, socket = socket_, action = std::move(action)]() mutable {
    if (socket == socket_) process_.Run(std::move(action));
  });
}

void TableConnection::Flush() {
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
  requests_.Send([this, socket = used_socket_, batch = std::move(batch)] {
    if (socket == socket_) Serve(batch);
  });
}

void TableConnection::Serve(const std::vector<StoreRequest>& batch) {
  std::vector<StoreReply> replies;
  for (size_t i = 0; i < batch.size(); ++i) {
    const StoreRequest& request = batch[i];
    if (const auto* op = std::get_if<SubscribeOp>(&request.op)) subscribed_.insert(op->name);
    if (const auto* op = std::get_if<UnsubscribeOp>(&request.op)) subscribed_.erase(op->name);
    if (const auto* op = std::get_if<ReclaimedOp>(&request.op);
        op != nullptr && op->forgets == forgets_) {
      if (incarnation_ == server_.incarnation_) releases_.set_restoring(false);
      RepeatReleases();
      const BootTime unclaimed =
          std::max(sessionless_until_, server_.clock_.Now() + op->unclaimed_for);
      blocks_grace_until_ = std::min(blocks_grace_until_, unclaimed);
      server_.UpdateGrace();
    }
    if (!HasAnswer(request)) continue;
    replies.push_back(
        server_.Apply(request, i + 1 < batch.size() && FollowsRelease(request, batch[i + 1])));
    NotePromise(request, replies.back());
    NoteRelease(request, replies.back());
  }
  Respond([this, replies = std::move(replies)]() mutable {
    for (StoreReply& reply : replies) {
      std::erase(in_flight_, reply.id);
      listener_->OnStoreReply(std::move(reply));
    }
  });
  for (const table::LockTable::Freed& freed : server_.table_->TakeFreed()) {
    server_.Broadcast({StoreEvent::Kind::kWake, freed.name, {}, "", freed.daemon});
  }
}

void TableConnection::NoteRelease(const StoreRequest& request, const StoreReply& reply) {
  const bool releases = std::holds_alternative<ReleaseOp>(request.op);
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  const bool may_redo = acquire != nullptr && !acquire->hold.session.empty();
  if (releases || may_redo) releases_.Note(request, reply.result, server_.clock_.Now());
}

// As the Redis store does. Otherwise a retried acquire would get an ended hold and its old token.
void TableConnection::RepeatReleases() {
  for (auto& change : releases_.Take(BootTime(), server_.clock_.Now()).changes) {
    const StoreRequest repeat{0, std::move(change.op)};
    NoteRelease(repeat, server_.Apply(repeat, /*followed=*/false));
  }
}

void TableConnection::NotePromise(const StoreRequest& request, const StoreReply& reply) {
  const auto note = [this](const HoldRef& hold, absl::Duration lease) {
    const BootTime until = server_.clock_.Now() + lease;
    granted_until_ = std::max(granted_until_, until);
    if (hold.session.empty()) sessionless_until_ = std::max(sessionless_until_, until);
  };
  if (const auto* granted = std::get_if<Granted>(&reply.result)) {
    note(std::get<AcquireOp>(request.op).hold, granted->lease_remaining);
  } else if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    note(std::get<RenewOp>(request.op).hold, renewed->lease_remaining);
  }
}

}  // namespace holdfast::sim::fleet
