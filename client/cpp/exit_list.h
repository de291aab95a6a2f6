// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "client/lib/fork_guard.h"

namespace holdfast::client {

// This process's objects of one type that need a call at exit. The list is never destroyed, so it
// is safe in any order of exit handlers. Thread-safe.
template <typename T>
class ExitList {
 public:
  static void Add(std::weak_ptr<T> object) {
    ExitList& list = OfThisProcess();
    const std::lock_guard lock(list.mutex_);
    std::erase_if(list.objects_, [](const auto& weak) { return weak.expired(); });
    list.objects_.push_back(std::move(object));
  }

  static void CallEach(void (T::*method)()) {
    ExitList& list = OfThisProcess();
    const std::lock_guard lock(list.mutex_);
    for (const auto& weak : list.objects_) {
      if (const auto object = weak.lock()) (*object.*method)();
    }
  }

 private:
  // A forked child leaves its parent's list alone.
  static ExitList& OfThisProcess() {
    static std::atomic<ExitList*> current = nullptr;
    for (ExitList* known = current;;) {
      if (known != nullptr && !known->fork_guard_.inherited()) return *known;
      auto fresh = std::make_unique<ExitList>();
      if (current.compare_exchange_strong(known, fresh.get())) return *fresh.release();
    }
  }

  const ForkGuard fork_guard_;
  std::mutex mutex_;
  std::vector<std::weak_ptr<T>> objects_;
};

}  // namespace holdfast::client
