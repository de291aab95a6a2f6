// SPDX-License-Identifier: Apache-2.0
//
// The network between two parties: a client and a daemon's address, or a daemon and its store. All
// of these objects live until the end of their scenario.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <vector>

#include "tests/sim/process.h"

namespace holdfast::sim {

class Link;

// One direction of a connection: it delays messages and keeps their order.
class Pipe {
 public:
  explicit Pipe(Link* link) : link_(*link) {}

  void Send(World::Action&& on_arrival);
  // What is sent from now on arrives after that time at the earliest.
  void Stall(Nanos time);

 private:
  Link& link_;
  Nanos last_arrival_ = 0;
};

// A connection that the faults of its link apply to.
class Socket {
 public:
  explicit Socket(Link* link);
  virtual ~Socket() = default;
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  // Both sides notice. Harmless if it is already closed.
  virtual void Break() = 0;
  Pipe& requests() { return requests_; }
  Pipe& responses() { return responses_; }

 private:
  Pipe requests_;
  Pipe responses_;
};

// Faults can overlap. Each lasts `time` from now.
class Link {
 public:
  // Without faults, a message takes up to `max_delay`.
  Link(World* world, Nanos max_delay) : world_(*world), max_delay_(max_delay) {}

  // Each message takes `delay` longer.
  void Slow(Nanos delay, Nanos time);
  // Silence: data is delivered afterwards, also that of new connections.
  void Hold(Nanos time) { Extend(holds_until_, time); }
  // New connections are refused.
  void Refuse(Nanos time) { Extend(refuses_until_, time); }
  // The same, and the existing ones break.
  void Cut(Nanos time);
  // Breaks one connection, or stalls it in one direction.
  void Disturb();

  // How much longer it refuses connections.
  Nanos refuses_for() const { return std::max<Nanos>(refuses_until_ - world_.now(), 0); }
  World& world() const { return world_; }

 protected:
  void Extend(Nanos& until, Nanos time) const { until = std::max(until, world_.now() + time); }

 private:
  friend class Pipe;
  friend class Socket;

  World& world_;
  const Nanos max_delay_;
  std::vector<Socket*> sockets_;
  Nanos slow_by_ = 0;
  Nanos slow_until_ = 0;
  Nanos holds_until_ = 0;
  Nanos refuses_until_ = 0;
};

// The transport of one gRPC call.
class Connection final : public Socket {
 public:
  // The callbacks run in `process`.
  struct Side {
    Process* process = nullptr;
    std::function<void()> on_break = nullptr;
    std::function<void()> on_goaway = nullptr;
    bool closed = false;  // it receives nothing more
  };

  explicit Connection(Link* link) : Socket(link), world_(link->world()) {}

  void ToDaemon(World::Action&& on_arrival) { Send(requests(), daemon, std::move(on_arrival)); }
  void ToClient(World::Action&& on_arrival) { Send(responses(), client, std::move(on_arrival)); }
  // That side closes it. The other one notices after the data that is in flight.
  void CloseByClient();
  void CloseByDaemon();
  // The client notices at once. Requests that are in flight may still arrive.
  void Break() override;
  // It carries nothing ever again. Only the daemon notices, by its keepalive.
  void DropAll();

  // Whether the client's kernel knows that it has ended.
  bool broken() const { return broken_; }

  Side client;
  Side daemon;

 private:
  void Send(Pipe& pipe, Side& to, World::Action&& on_arrival);
  static void NoticeBreak(Side& side);

  World& world_;
  bool broken_ = false;
  bool dead_ = false;
};

// From a client to one address, perhaps through a proxy.
class ClientLink final : public Link {
 public:
  using Link::Link;

  // The caller sets both sides. It is dead from the start during DropAll.
  Connection& Connect(Process* client);
  // Silence: its connections are dead for good, also those that are accepted meanwhile.
  void DropAll(Nanos time);
  // The proxy sends GOAWAY and refuses new connections, but goes on serving its streams.
  void GoAway(Nanos time);

 private:
  std::deque<Connection> connections_;
  Nanos drops_until_ = 0;
};

}  // namespace holdfast::sim
