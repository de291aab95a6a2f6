// SPDX-License-Identifier: Apache-2.0
#include "server/loop/byte_budget.h"

#include <utility>

namespace holdfast::server {

void ByteBudget::Take(size_t bytes) {
  const std::lock_guard<std::mutex> lock(mutex_);
  bytes_ += bytes;
}

void ByteBudget::GiveBack(size_t bytes) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    bytes_ -= bytes;
    if (resuming_ || !CanResume()) return;
    resuming_ = true;
  }
  later_([self = shared_from_this()] { self->ResumeLine(); });
}

bool ByteBudget::full() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return bytes_ >= max_bytes_;
}

bool ByteBudget::Enter(std::function<void()> resume) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (bytes_ < max_bytes_ && line_.empty()) return true;
  line_.push_back(std::move(resume));
  return false;
}

void ByteBudget::ResumeLine() {
  std::unique_lock<std::mutex> lock(mutex_);
  while (CanResume()) {
    std::function<void()> resume = std::move(line_.front());
    line_.pop_front();
    lock.unlock();
    resume();
    resume = nullptr;  // what it kept may give bytes back
    lock.lock();
  }
  resuming_ = false;
}

HeldBytes::HeldBytes(std::shared_ptr<ByteBudget> budget, size_t bytes)
    : budget_(std::move(budget)), bytes_(bytes) {
  budget_->Take(bytes_);
}

HeldBytes& HeldBytes::operator=(HeldBytes&& other) noexcept {
  std::swap(budget_, other.budget_);
  std::swap(bytes_, other.bytes_);
  other.GiveBack();
  return *this;
}

void HeldBytes::GiveBack() {
  if (const auto budget = std::exchange(budget_, nullptr)) budget->GiveBack(bytes_);
}

}  // namespace holdfast::server
