// SPDX-License-Identifier: Apache-2.0
//
// The one thread that the daemon has for all of gRPC: it serves the clients, makes the engine's
// turns where it has work for it, and completes what a store asks of servers over gRPC.
#pragma once

#include <grpcpp/server_builder.h>

#include "server/loop/engine_loop.h"
#include "server/rpc/completion_thread.h"
#include "src/base/grpc_queue.h"

namespace holdfast::server {

class GrpcThread final : public GrpcQueue, private OtherWork {
 public:
  // `loop` outlives it.
  explicit GrpcThread(EngineLoop* loop) : loop_(loop), thread_(builder_.AddCompletionQueue()) {}

  // What the server is to be built with, so that the thread serves it.
  grpc::ServerBuilder* builder() { return &builder_; }
  grpc::ServerCompletionQueue* queue() override { return thread_.queue(); }
  void InTurn(std::function<void()> fn) override { loop_->InTurn(std::move(fn)); }

  // Before the loop, whose store may use the queue at once.
  void Start() { thread_.Start(this); }
  // When the server is shut down and the loop is stopped. Returns when everything is completed.
  void Stop() { thread_.Stop(); }

 private:
  void Begin() override { loop_->HelpHere(true); }
  void End() override { loop_->HelpHere(false); }
  bool HasWork() override { return loop_->HasWorkHere(); }
  void Work(bool alone, size_t together) override { loop_->WorkHere(alone, together); }

  EngineLoop* const loop_;
  grpc::ServerBuilder builder_;
  CompletionThread thread_;
};

}  // namespace holdfast::server
