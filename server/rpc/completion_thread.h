// SPDX-License-Identifier: Apache-2.0
//
// gRPC's completion queue of the server, and the one thread that works it off: it reads from the
// connections, too, so a message that comes in wakes nobody else. That is why there is one, and why
// every service is served by it: gRPC lets all threads that wait for completions take turns at the
// connections, and would have to wake the one whose call it is.
#pragma once

#include <grpcpp/completion_queue.h>

#include <cstddef>
#include <memory>
#include <thread>

namespace holdfast::server {

// What else the thread does.
class OtherWork {
 public:
  // The thread begins, and ends; all that is between is called by it.
  virtual void Begin() = 0;
  virtual void End() = 0;
  // Whether there is any work. Then the thread does not sleep.
  virtual bool HasWork() = 0;
  // `alone`: nobody else seems to want anything now. Else so many completions came together.
  virtual void Work(bool alone, size_t together) = 0;

 protected:
  ~OtherWork() = default;
};

class CompletionThread {
 public:
  // What is completed are Tags, and nothing else.
  explicit CompletionThread(std::unique_ptr<grpc::ServerCompletionQueue> queue);
  // Stops.
  ~CompletionThread();
  CompletionThread(const CompletionThread&) = delete;
  CompletionThread& operator=(const CompletionThread&) = delete;

  grpc::ServerCompletionQueue* queue() { return queue_.get(); }
  // Once the server has started. `work` outlives the thread.
  void Start(OtherWork* work);
  // After the server's shutdown. Returns when everything is completed.
  void Stop();

 private:
  void Run();

  const std::unique_ptr<grpc::ServerCompletionQueue> queue_;
  OtherWork* work_ = nullptr;
  std::thread thread_;
  bool stopped_ = false;
};

}  // namespace holdfast::server
