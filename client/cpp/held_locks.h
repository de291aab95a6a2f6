// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/lock_state.h"

namespace holdfast::client {

// A client's unreleased locks by owner and by thread. It decides who an acquire acts as, and grants
// re-entries without the daemon. Thread-safe.
class HeldLocks : public std::enable_shared_from_this<HeldLocks> {
 public:
  struct Owner {
    std::string id;  // empty: the daemon makes one
    // The keys that the thread does not hold. It borrows the owner for them, and must not reenter.
    std::vector<std::string> borrowed{};
    // Whether the thread's acquires of other keys may borrow it. An owner that came from elsewhere
    // is not lent: two threads would then both enter a key that neither had.
    bool lends = true;
  };

  // The owner as which the calling thread holds any of the keys, else that of its latest lock.
  // Fails if its lock on a key is lost, unless that is a plain handle and has expired.
  absl::StatusOr<Owner> OwnerOfThread(const std::vector<std::string>& keys);
  // A new lock on holds that the request's owner has. Null if the request asks for more than those.
  std::shared_ptr<LockState> Reenter(const v1::AcquireAllRequest& request, bool scoped);
  // Records a lock until it is released, and with `reentrant` as the calling thread's.
  void Add(const std::shared_ptr<LockState>& state, bool reentrant, bool lends);
  // The recorded locks on a key. It visits all of them, so it is for tests.
  std::vector<std::shared_ptr<LockState>> On(const std::string& key);

 private:
  struct Entry {
    std::shared_ptr<LockState> state;
    bool lends = false;
  };
  // Entries with the same key are in the order of their acquires.
  template <typename Key>
  using Index = std::multimap<Key, Entry>;

  // A copy of the latest entry, because checking a lock can run stop callbacks. Null state: none.
  template <typename Key>
  Entry Latest(const Index<Key>& index, const Key& key);
  Owner Borrow(const std::vector<std::string>& keys);

  std::mutex mutex_;
  Index<std::pair<std::string, std::string>> by_owner_and_key_;
  Index<std::pair<uint64_t, std::string>> by_thread_and_key_;
  Index<uint64_t> lenders_by_thread_;
};

}  // namespace holdfast::client
