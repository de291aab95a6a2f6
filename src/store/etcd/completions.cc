// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/completions.h"

namespace holdfast::etcd {

// Posted functions may refer to the tasks, so they go first.
Completions::~Completions() { posted_.clear(); }

void Completions::Operation::OnComplete(bool ok) {
  // Releasing this reference may destroy the operation.
  const std::shared_ptr<Completions> completions = std::move(completions_);
  completions->Add(this, ok);
}

void* Completions::Begin(Operation* operation) {
  operation->completions_ = shared_from_this();
  return static_cast<Tag*>(operation);
}

void Completions::Add(Operation* operation, bool ok) {
  {
    const std::lock_guard lock(mutex_);
    done_.emplace_back(operation, ok);
    if (done_.size() > 1) return;
  }
  ScheduleDelivery();
}

void Completions::ScheduleDelivery() {
  source_->InTurn([self = shared_from_this()] { self->Deliver(); });
}

void Completions::Deliver() {
  std::vector<std::pair<Operation*, bool>> done;
  {
    const std::lock_guard lock(mutex_);
    done.swap(done_);
  }
  for (const auto& [operation, ok] : done) {
    if (stopped_) return;
    operation->OnDone(ok);
  }
  for (const auto& fn : std::exchange(posted_, {})) {
    if (stopped_) return;
    fn();
  }
  if (stopped_) return;
  after_all_();
  dropped_.clear();
}

Completions::Task* Completions::Keep(std::unique_ptr<Task> task) {
  Task* const kept = task.get();
  tasks_[kept] = std::move(task);
  return kept;
}

void Completions::Drop(Task* task) {
  const auto it = tasks_.find(task);
  dropped_.push_back(std::move(it->second));
  tasks_.erase(it);
}

void Completions::Post(std::function<void()> fn) {
  if (stopped_) return;
  posted_.push_back(std::move(fn));
  if (posted_.size() == 1) ScheduleDelivery();
}

void Completions::Stop() {
  stopped_ = true;
  for (const auto& [task, owner] : tasks_) task->Cancel();
}

}  // namespace holdfast::etcd
