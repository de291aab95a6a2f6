// SPDX-License-Identifier: Apache-2.0
//
// The event loop and the connections of a simulated daemon. The linker sends the store's calls of
// libuv, and hiredis's connects, to process.cc. So the whole store runs unchanged, hiredis
// included, without a socket or a real timer.
#pragma once

#include <uv.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "tests/failover/resp.h"
#include "tests/failover/world.h"

namespace holdfast::failover {

// The server's end of a connection. Bytes arrive in order, after a random delay.
class Peer {
 public:
  virtual ~Peer() = default;
  virtual void Send(std::string wire) = 0;
  // What was sent before still arrives. Commands that are on their way are dropped.
  virtual void Close() = 0;

  std::function<void(std::vector<Args>)> on_commands;
};

class Socket;

class Process {
 public:
  // Accepts a connection to `host` by setting the peer's `on_commands`.
  using Dial = std::function<void(const std::string& host, const std::shared_ptr<Peer>&)>;

  // `end_iteration` runs after each event.
  Process(World* world, std::string name, Dial dial, std::function<void()> end_iteration);
  // Whatever used the loop is destroyed first.
  virtual ~Process();

  uv_loop_t* loop() { return &loop_; }
  World& world() { return world_; }
  const std::string& name() const { return name_; }
  // Runs `event` as an iteration of the loop, unless the process has exited by then.
  void At(BootTime time, std::function<void()> event);

  // No event runs from now on. What it still writes reaches the servers only if it exits `cleanly`.
  void Exit(bool cleanly);
  void Pause(absl::Duration span) { paused_until_ = std::max(paused_until_, world_.Now() + span); }
  // Nothing from the servers arrives for that long.
  void DelayReplies(absl::Duration span) { replies_from_ = world_.Now() + span; }
  // Nothing reaches the servers for that long.
  void DelayCommands(absl::Duration span) { commands_from_ = world_.Now() + span; }
  // Replies that are on their way are lost, and new connections are refused for that long.
  void BreakConnections(absl::Duration span);

 private:
  friend class Socket;
  friend struct Libuv;

  // tests/sim overrides these, to add the faults of its own processes and links.
  virtual void Run(const std::function<void()>& event) { event(); }
  virtual void ToServer(const std::function<void()>& event) { event(); }
  virtual void FromServer(const std::function<void()>& event) { event(); }

  World& world_;
  const std::string name_;
  const Dial dial_;
  const std::function<void()> end_iteration_;
  const std::shared_ptr<bool> running_ = std::make_shared<bool>(true);
  uv_loop_t loop_ = {};
  bool killed_ = false;
  BootTime paused_until_;
  BootTime replies_from_;
  BootTime commands_from_;
  BootTime connects_from_;
  std::map<std::string, int> connects_;  // by host
  std::vector<std::weak_ptr<Socket>> sockets_;
  std::vector<std::function<void()>> close_callbacks_;
};

}  // namespace holdfast::failover
