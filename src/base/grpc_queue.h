// SPDX-License-Identifier: Apache-2.0
//
// Lets a store that speaks gRPC (etcd) use the completion queue and the thread of the daemon's
// server. All threads that wait on a completion queue take turns at polling gRPC's connections, so
// with a second thread each response could wake both.
#pragma once

#include <functional>

namespace grpc {
class CompletionQueue;
}

namespace holdfast {

// The handler of one asynchronous gRPC operation. Its address is the operation's tag.
class Tag {
 public:
  // Called on the queue's thread, once for each operation. It may delete this object. `ok` is false
  // if the operation failed.
  virtual void OnComplete(bool ok) = 0;

 protected:
  ~Tag() = default;
};

class GrpcQueue {
 public:
  // Every tag given to it must be a Tag. It accepts operations while the event loop runs, and
  // completes pending ones after that too.
  virtual grpc::CompletionQueue* queue() = 0;
  // Calls `fn` soon on the event loop's thread, unless the loop has stopped. Safe to call from any
  // thread. The calls keep their order.
  virtual void InTurn(std::function<void()> fn) = 0;

 protected:
  ~GrpcQueue() = default;
};

}  // namespace holdfast
