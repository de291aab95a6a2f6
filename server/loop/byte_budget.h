// SPDX-License-Identifier: Apache-2.0
//
// A bound on bytes that several calls share. Who finds it reached stands in line, and goes on when
// others have given enough back: one after the other, so that what the first takes is known before
// the next one's turn.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <utility>

namespace holdfast::server {

// Thread-safe. Lives until nobody stands in line.
class ByteBudget : public std::enable_shared_from_this<ByteBudget> {
 public:
  // Has a function called on another thread, in order.
  using Later = std::function<void(std::function<void()>)>;

  ByteBudget(size_t max_bytes, Later later) : max_bytes_(max_bytes), later_(std::move(later)) {}
  ByteBudget(const ByteBudget&) = delete;
  ByteBudget& operator=(const ByteBudget&) = delete;

  bool full() const;

  // True: go on. Else `resume` is called when there is room, by `later`, and goes on.
  bool Enter(std::function<void()> resume);

 private:
  friend class HeldBytes;
  void Take(size_t bytes);
  void GiveBack(size_t bytes);
  // With mutex_ held.
  bool CanResume() const { return bytes_ < max_bytes_ && !line_.empty(); }
  void ResumeLine();

  const size_t max_bytes_;
  const Later later_;
  mutable std::mutex mutex_;
  // Guarded by mutex_.
  size_t bytes_ = 0;
  bool resuming_ = false;
  std::list<std::function<void()>> line_;
};

// Bytes that are taken from a budget until this ends. Never refused: whoever may go on takes what
// it needs, and by that much the bound is exceeded.
class HeldBytes {
 public:
  HeldBytes() = default;
  HeldBytes(std::shared_ptr<ByteBudget> budget, size_t bytes);
  HeldBytes(HeldBytes&& other) noexcept { *this = std::move(other); }
  HeldBytes& operator=(HeldBytes&& other) noexcept;
  ~HeldBytes() { GiveBack(); }

  void GiveBack();

 private:
  std::shared_ptr<ByteBudget> budget_;
  size_t bytes_ = 0;
};

}  // namespace holdfast::server
