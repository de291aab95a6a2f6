// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/link.h"

#include <utility>

#include "server/config/connection_limits.h"

namespace holdfast::sim {

void Pipe::Send(World::Action&& on_arrival) {
  World& world = link_.world_;
  const Nanos delay =
      world.Between(0, link_.max_delay_) + (world.now() < link_.slow_until_ ? link_.slow_by_ : 0);
  last_arrival_ = std::max({last_arrival_, world.now() + delay, link_.holds_until_});
  world.After(last_arrival_ - world.now(), std::move(on_arrival));
}

void Pipe::Stall(Nanos time) { link_.Extend(last_arrival_, time); }

Socket::Socket(Link* link) : requests_(link), responses_(link) { link->sockets_.push_back(this); }

void Link::Slow(Nanos delay, Nanos time) {
  slow_by_ = delay;
  Extend(slow_until_, time);
}

void Link::Cut(Nanos time) {
  Refuse(time);
  // A copy, because a client may react with a new connection.
  for (Socket* socket : std::vector(sockets_)) socket->Break();
}

void Link::Disturb() {
  if (sockets_.empty()) return;
  Socket& socket = *world_.OneOf(sockets_);
  if (world_.Chance(0.3)) return socket.Break();
  (world_.Chance(0.6) ? socket.requests() : socket.responses()).Stall(world_.Millis(50, 1500));
}

void Connection::Send(Pipe& pipe, Side& to, World::Action&& on_arrival) {
  if (dead_ || to.closed || to.process == nullptr) return;
  pipe.Send([this, &to, on_arrival = std::move(on_arrival)]() mutable {
    if (dead_) return;
    to.process->Run([&to, on_arrival = std::move(on_arrival)]() mutable {
      if (!to.closed) on_arrival();
    });
  });
}

void Connection::NoticeBreak(Side& side) {
  if (!std::exchange(side.closed, true) && side.on_break != nullptr) side.on_break();
}

void Connection::CloseByClient() {
  client.closed = true;
  ToDaemon([this] { NoticeBreak(daemon); });
}

void Connection::CloseByDaemon() {
  daemon.closed = true;
  if (dead_) return;
  responses().Send([this] { Break(); });
}

void Connection::Break() {
  if (dead_ || std::exchange(broken_, true)) return;
  ToDaemon([this] { NoticeBreak(daemon); });
  client.process->After(0, [this] { NoticeBreak(client); });
}

void Connection::DropAll() {
  if (broken_ || std::exchange(dead_, true) || daemon.process == nullptr || daemon.closed) return;
  daemon.process->After(ToNanos(server::kKeepaliveTimeout) + world_.Millis(0, 10'000),
                        [this] { NoticeBreak(daemon); });
}

Connection& ClientLink::Connect(Process* client) {
  Connection& connection = connections_.emplace_back(this);
  connection.client.process = client;
  if (world().now() < drops_until_) connection.DropAll();
  return connection;
}

void ClientLink::DropAll(Nanos time) {
  Extend(drops_until_, time);
  for (Connection& connection : connections_) connection.DropAll();
}

void ClientLink::GoAway(Nanos time) {
  Refuse(time);
  for (Connection& connection : connections_) {
    if (connection.client.on_goaway != nullptr) connection.ToClient(connection.client.on_goaway);
  }
}

}  // namespace holdfast::sim
