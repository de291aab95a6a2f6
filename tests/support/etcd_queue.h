// SPDX-License-Identifier: Apache-2.0
//
// The gRPC queue for etcd services in tests. As in the daemon, the server's CompletionThread
// completes the calls, and goes on doing so after a service has stopped. The test's loop stands in
// for the engine's. A program that includes this must compile server/rpc/completion_thread.cc.
#pragma once

#include <grpcpp/server_builder.h>
#include <uv.h>

#include <functional>
#include <mutex>
#include <utility>
#include <vector>

#include "server/rpc/completion_thread.h"
#include "src/base/grpc_queue.h"
#include "tests/support/test_loop.h"

namespace holdfast::testing {

// Destroy it after its services and before `loop`.
class EtcdQueue final : public GrpcQueue, private server::OtherWork {
 public:
  explicit EtcdQueue(TestLoop* loop) : thread_(builder_.AddCompletionQueue()) {
    uv_async_init(loop->uv(), wake_,
                  [](uv_async_t* wake) { static_cast<EtcdQueue*>(wake->data)->RunPosted(); });
    wake_->data = this;
    thread_.Start(this);
  }
  ~EtcdQueue() {
    thread_.Stop();
    uv_close(reinterpret_cast<uv_handle_t*>(wake_),
             [](uv_handle_t* wake) { delete reinterpret_cast<uv_async_t*>(wake); });
  }

  grpc::CompletionQueue* queue() override { return thread_.queue(); }
  void InTurn(std::function<void()> fn) override {
    const std::lock_guard lock(mutex_);
    posted_.push_back(std::move(fn));
    uv_async_send(wake_);
  }

 private:
  void Begin() override {}
  void End() override {}
  bool HasWork() override { return false; }
  void Work(bool /*alone*/, size_t /*together*/) override {}

  void RunPosted() {
    std::vector<std::function<void()>> posted;
    {
      const std::lock_guard lock(mutex_);
      posted.swap(posted_);
    }
    for (const auto& fn : posted) fn();
  }

  grpc::ServerBuilder builder_;
  server::CompletionThread thread_;
  uv_async_t* const wake_ = new uv_async_t;  // freed by its close callback
  std::mutex mutex_;
  std::vector<std::function<void()>> posted_;  // guarded by mutex_
};

}  // namespace holdfast::testing
