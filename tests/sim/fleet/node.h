// SPDX-License-Identifier: Apache-2.0
//
// One run of a daemon: the real engine on a store, and streams that behave as the gRPC front makes
// them behave.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>
#include "src/engine/engine.h"
#include "tests/sim/fleet/backend.h"
#include "tests/sim/fleet/checker.h"

namespace holdfast::sim::fleet {

class Node;

// A session's stream or a unary call. All methods are the client's.
class Stream {
 public:
  using OnEvent = std::function<void(const engine::Event&)>;

  Stream(World* world, Node* node, uint64_t channel, OnEvent on_event)
      : node_(*node), channel_(channel), on_event_(std::move(on_event)), up_(world), down_(world) {}

  // `commands` are run when the session is open.
  void Open(engine::OpenSession open, std::vector<engine::Command> commands);
  // The command's head has only its request id set.
  void Send(engine::Command command);
  void Close(engine::StreamEnd how);
  void StallRequests(Nanos time) { up_.Stall(time); }
  void StallResponses(Nanos time) { down_.Stall(time); }
  Node& node() const { return node_; }

 private:
  friend class Node;

  void Handle(engine::Command command, BootTime received);
  void Deliver(engine::Event event);
  void Write(engine::Event event);

  Node& node_;
  const uint64_t channel_;
  const OnEvent on_event_;
  Pipe up_;
  Pipe down_;
  bool opening_ = false;
  bool unconfirmed_ = false;
  bool ended_ = false;
  BootTime open_received_;
  std::vector<engine::Command> early_commands_;
  std::vector<engine::Event> early_events_;
};

class Node final : private StoreListener {
 public:
  Node(World* world, Backend* backend, Checker* checker, const engine::EngineOptions& options,
       size_t number);

  // The stream lives as long as this object. Its last event is EndStream.
  Stream* Connect(Stream::OnEvent on_event);
  void Kill();
  // It exits some time after the drain is done, as if other clients had kept it busy.
  void Drain();
  void SetPolicy(std::shared_ptr<const engine::AccessPolicy> policy);
  void Pause(Nanos time) { process_.Pause(time); }
  bool serving() const { return process_.alive() && !draining_; }
  // Reports what the engine still has after all clients have gone.
  void CheckIdle();
  // Reports the session if it still exists, in a strict scenario.
  void CheckEnded(const SharedText& session_id);
  // Reports the hold unless this daemon has sent its release to the store, in a strict scenario.
  void CheckReleased(const SharedText& hold_id);
  const std::string& name() const { return name_; }

 private:
  friend class Stream;

  void OnStoreReply(StoreReply reply) override;
  void OnStoreEvent(StoreEvent event) override;
  void Iterate();
  void Submit(StoreRequest request);

  World* const world_;
  Checker& checker_;
  const std::string name_;
  Process process_;
  SeededIds ids_;
  engine::Engine engine_;
  const std::unique_ptr<Store> store_;
  const std::unique_ptr<Alarm> alarm_;
  std::deque<Stream> streams_;  // channel 1 is the first
  std::map<uint64_t, SharedText> holds_of_requests_;
  std::set<SharedText> released_;
  bool draining_ = false;
};

// The daemons of a scenario, including those that have exited.
using Nodes = std::vector<std::unique_ptr<Node>>;

// There must be one.
Node& AnyServing(World* world, const Nodes& nodes);

}  // namespace holdfast::sim::fleet
