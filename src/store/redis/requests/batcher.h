// SPDX-License-Identifier: Apache-2.0
//
// Groups the requests of one loop iteration into script calls, in their order. A script blocks the
// server, so the work of one call is bounded. So is the work in flight: further requests wait in
// the backlog, where releases and renewals can go first (scripting/backlog.h). The unit of work is
// what the acquire of an exclusive key costs the server.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/scripting/backlog.h"
#include "src/store/redis/scripting/crowd_memory.h"
#include "src/store/redis/scripting/pipeline.h"

namespace holdfast::redis {

class Batcher {
 public:
  // Receives each call that is ready to be sent.
  using Output = std::function<void(std::unique_ptr<Command>)>;

  // `connection`, `pipeline` and `layout` outlive it.
  Batcher(Connection* connection, const Pipeline& pipeline, const KeyLayout& layout, Output output);

  // `requests` is how many are about to come, to reserve memory.
  void BeginIteration(size_t requests) { expected_ = requests; }
  // Sends the open batch. The caller flushes the connection.
  void EndIteration();

  // Whether the request has to wait in the backlog.
  bool MustWait(const StoreRequest& request) const;
  Backlog& backlog() { return backlog_; }
  // Whether the work in flight and in the open batch is below the bound.
  bool HasRoom() const;

  // Adds a request to the open batch. `script` is kApply or kRenew.
  void Add(Script script, StoreRequest&& request);
  void SendBatch();
  // Sends a call of its own, behind the open batch.
  void Send(std::unique_ptr<Command> command);
  // The same outside a loop iteration: it also flushes the connection.
  void SendNow(std::unique_ptr<Command> command);

  // The result of an acquire shows what later requests for the key will cost.
  void Learn(const KeyName& name, const Result& result) { crowds_.Learn(name, result); }
  // Whether the last call had a watched key. Such keys cost more: they have no fast path.
  void set_watched(bool watched) { watched_ = watched; }
  // Drops everything that was not sent.
  void Clear();

 private:
  Connection& connection_;
  const Pipeline& pipeline_;
  const KeyLayout& layout_;
  const Output output_;
  CrowdMemory crowds_;
  Backlog backlog_;
  std::unique_ptr<Command> batch_;
  bool watched_ = false;
  size_t expected_ = 0;
  size_t unwritten_work_ = 0;  // sent, and not yet written to the socket
};

}  // namespace holdfast::redis
