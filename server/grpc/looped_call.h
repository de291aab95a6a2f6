// SPDX-License-Identifier: Apache-2.0
//
// A gRPC call whose handler runs on a CallLoop.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "server/front/engine_call.h"
#include "server/grpc/connections.h"
#include "server/rpc/server_call.h"

namespace holdfast::server {

// It is made on gRPC's thread, and posts gRPC's events to the loop, where everything else runs. It
// lives until gRPC is done with it and its handler has let go of it.
template <typename Transport>
class LoopedCall : public CallOver<Transport> {
 public:
  // Runs `start` on the loop, before any event of the call.
  template <typename Call, typename Start>
  static void Begin(const std::shared_ptr<Call>& call, Start start) {
    call->self_ = call;
    call->caller_.loop.Post([call, start] { start(call); });
  }

  const Caller& caller() const { return caller_; }
  Connection& connection() const { return *connection_; }
  HeaderLookup headers() { return HeadersOf(this->context()); }
  using CallOver<Transport>::request;

 protected:
  LoopedCall(const Front& front, CallLoop& loop, std::unique_ptr<Transport> transport)
      : CallOver<Transport>(std::move(transport)),
        connection_(front.connections->Of(this->context())),
        caller_{front, loop, connection_->peer.address, this->principal(),
                HeadFor(front, *connection_, this->principal(), front.loop->NewChannel())} {
    connection_->NoteRequest(request());
  }
  ~LoopedCall() = default;

  // The client has left. The call must still be finished.
  virtual void OnGone() = 0;

  // It is true a little before OnGone.
  bool cancelled() const { return cancelled_; }
  // For gRPC's events. The call lives until the task has run.
  void PostToLoop(std::function<void()> task) {
    caller_.loop.Post([self = self_, task = std::move(task)] { task(); });
  }

 private:
  void OnCancel() final {
    cancelled_ = true;
    connection_->NoteCancelled();
    PostToLoop([this] { OnGone(); });
  }
  void OnDone() final { self_.reset(); }  // may be the end of this

  const std::shared_ptr<Connection> connection_;
  const Caller caller_;
  std::atomic<bool> cancelled_ = false;
  std::shared_ptr<LoopedCall> self_;  // used on gRPC's thread
};

}  // namespace holdfast::server
