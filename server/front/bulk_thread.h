// SPDX-License-Identifier: Apache-2.0
//
// The thread for what is large: it takes in large messages of sessions, and makes and writes large
// answers. The engine's thread and gRPC's few would take too long for them, and everybody waits for
// those. Connections take turns, so that one that sends or asks for much holds up only itself.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <mutex>
#include <thread>

#include "absl/container/flat_hash_map.h"

namespace holdfast::server {

// An answer of more bytes than that is better made here: it costs more than the way to this thread.
inline constexpr size_t kLargeAnswerBytes = size_t{16} << 10;
// The same of a stream's message, which is many short answers: they take more room than work.
inline constexpr size_t kLargeMessageBytes = size_t{256} << 10;

// A message that comes in and has more: two hundred commands, some tenths of a millisecond.
inline constexpr size_t kLargeRequestBytes = size_t{16} << 10;

class BulkThread {
 public:
  // Takes in one message or makes one answer; it may be that of a call which is over.
  using Work = std::function<void()>;

  BulkThread();
  // What waits is done first.
  ~BulkThread();
  BulkThread(const BulkThread&) = delete;
  BulkThread& operator=(const BulkThread&) = delete;

  // Any thread. Bounded by its callers: no call has more than one message and one answer here.
  // `lane` is that of the call's connection; what is posted for one is done in order.
  void Post(uint64_t lane, Work work);

 private:
  void Run();

  std::mutex mutex_;
  // Guarded by mutex_.
  std::condition_variable changed_;
  std::list<uint64_t> turns_;  // lanes with work, the next one first
  absl::flat_hash_map<uint64_t, std::deque<Work>> work_of_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace holdfast::server
