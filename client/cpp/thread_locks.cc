// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/thread_locks.h"

#include <atomic>

#include "client/cpp/failures.h"

namespace holdfast::client {
namespace {

// A std::thread::id can be reused while a lock of the finished thread lives on.
uint64_t ThreadSerial() {
  static std::atomic<uint64_t> last = 0;
  thread_local const uint64_t serial = ++last;
  return serial;
}

}  // namespace

absl::StatusOr<std::string> ThreadLocks::OwnerOf(const std::vector<std::string>& keys) {
  std::string owner;
  for (const std::string& key : keys) {
    std::unique_lock lock(mutex_);
    const auto it = locks_.find({ThreadSerial(), key});
    if (it == locks_.end()) continue;
    const std::shared_ptr<LockState> outer = it->second;
    lock.unlock();
    if (absl::Status status = outer->Check(); IsLost(status)) return status;
    const std::string& holder = outer->claim().grants.front().owner();
    if (!owner.empty() && owner != holder) {
      return SelfWaitError("this thread already holds several of the keys as separate locks");
    }
    owner = holder;
  }
  return owner;
}

void ThreadLocks::Add(const std::shared_ptr<LockState>& state) {
  std::vector<Table::iterator> entries;
  const std::lock_guard lock(mutex_);
  for (const v1::Grant& grant : state->claim().grants) {
    entries.push_back(locks_.emplace(std::pair(ThreadSerial(), grant.key()), state));
  }
  state->set_on_release([self = shared_from_this(), entries = std::move(entries)] {
    const std::lock_guard erasing(self->mutex_);
    for (const auto entry : entries) self->locks_.erase(entry);
  });
}

}  // namespace holdfast::client
