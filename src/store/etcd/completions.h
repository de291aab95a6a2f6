// SPDX-License-Identifier: Apache-2.0
//
// Passes finished gRPC operations from the completion queue's thread to the loop's thread, and
// keeps their memory alive until gRPC is done with it, even after the service has stopped. No
// callback runs with a lock held.
#pragma once

#include <grpcpp/completion_queue.h>

#include <functional>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/grpc_queue.h"

namespace holdfast::etcd {

class Completions final : public std::enable_shared_from_this<Completions> {
 public:
  // The tag of one gRPC operation at a time.
  class Operation : public Tag {
   protected:
    ~Operation() = default;

   private:
    friend Completions;
    virtual void OnDone(bool ok) = 0;
    void OnComplete(bool ok) final;
    std::shared_ptr<Completions> completions_;  // set while the operation is in flight
  };

  // Memory that gRPC uses until the task's operations have finished, even if it was cancelled.
  class Task {
   public:
    virtual ~Task() = default;
    virtual void Cancel() = 0;
  };

  // Use it only on the loop's thread. `after_all` is called after each round of callbacks. `source`
  // outlives all operations.
  Completions(GrpcQueue* source, std::function<void()> after_all)
      : source_(source), after_all_(std::move(after_all)) {}
  ~Completions();

  grpc::CompletionQueue* queue() { return source_->queue(); }
  // Returns the tag to pass to gRPC.
  void* Begin(Operation* operation);

  // Takes ownership of the task until Drop().
  Task* Keep(std::unique_ptr<Task> task);
  // Call it when the task has no operation in flight. It is freed after this round of callbacks, so
  // it may drop itself.
  void Drop(Task* task);

  // Calls `fn` later on the loop's thread, in the order of these calls.
  void Post(std::function<void()> fn);

  // No callback follows. The tasks are cancelled, and live until their operations have finished.
  void Stop();

 private:
  void Add(Operation* operation, bool ok);  // the queue's thread
  void ScheduleDelivery();
  void Deliver();

  GrpcQueue* const source_;
  const std::function<void()> after_all_;
  bool stopped_ = false;
  absl::flat_hash_map<Task*, std::unique_ptr<Task>> tasks_;
  std::vector<std::unique_ptr<Task>> dropped_;  // freed after the round of callbacks
  std::vector<std::function<void()>> posted_;

  std::mutex mutex_;
  std::vector<std::pair<Operation*, bool>> done_;  // guarded by mutex_
};

}  // namespace holdfast::etcd
