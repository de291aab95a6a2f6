// SPDX-License-Identifier: Apache-2.0
//
// Runs a SessionMachine on gRPC streams and the machine's clock, and blocks callers until their
// replies arrive. It has no protocol rule of its own.
//
// Threading: thread-safe. One mutex guards the machine. gRPC's threads deliver messages, a timer
// thread delivers the time and resets streams, and a dial thread, which starts when it is first
// needed, calls `reconnect`, so that a slow dial delays no ping.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "client/lib/boot_timer.h"
#include "client/lib/link.h"
#include "client/lib/session.h"
#include "client/lib/session_machine.h"

namespace holdfast::client {

class SessionDriver final : private Link::Listener {
 public:
  explicit SessionDriver(SessionOptions options);
  ~SessionDriver() override { Close(); }

  // Starts the first stream and waits for `opened`.
  absl::Status Open(const std::shared_ptr<grpc::Channel>& channel);
  // Ends the session in bounded time, even if gRPC never finishes a stream.
  void Close();

  // Sends a command and waits for its reply, at most for `timeout`. Without a reply the command is
  // abandoned (SessionMachine::Abandon).
  absl::StatusOr<v1::SessionReply> Call(v1::SessionCommand command, absl::Duration timeout,
                                        const std::stop_token& stop = {});
  // Calls `query(machine, now)` under the mutex.
  template <typename Query>
  auto Read(Query query) {
    const Lock lock(mutex_);
    return query(machine_, clock_.Now());
  }
  // Calls `input(machine, now)` under the mutex, and sends what follows from it.
  template <typename Input>
  void Post(Input input) {
    Lock lock(mutex_);
    input(machine_, clock_.Now());
    Flush(std::move(lock));
  }

  // Where the session's stream goes. Empty while it is between two daemons.
  std::string Address();

  // Constant after a successful Open.
  const v1::SessionOpened& opened() const { return machine_.opened(); }
  const SessionOptions& options() const { return options_; }

 private:
  using Lock = std::unique_lock<std::mutex>;

  struct Stream {
    std::shared_ptr<Link> link;
    std::string address;
    bool needs_reset = false;
    bool ended = false;  // its link makes no more calls
  };
  // Each has its own condition variable, so that a reply wakes one of a thousand callers.
  struct Waiter {
    const std::function<bool()>* is_done = nullptr;
    std::condition_variable wake;
  };

  void OnMessage(StreamId stream, v1::SessionResponse& message) override;
  void OnLinkEnd(StreamId stream, const absl::Status& end) override;
  void RunTimer();
  void RunDials();
  void StartStream(StreamId stream, const DialedChannel& dialed);

  // These need the mutex.
  // Queues the machine's effects for the links and the threads.
  void QueueEffects();
  void CheckGoaway();
  // Until `is_done`, or until this process has run for `timeout`.
  void Wait(Lock& lock, absl::Duration timeout, const std::function<bool()>& is_done);
  std::vector<std::shared_ptr<Waiter>> ReadyWaiters() const;
  void WakeWaiters();

  // These release the mutex.
  // Sends what the machine has for the current stream.
  void Flush(Lock lock);
  // Wakes the callers whose wait is over, and delivers the machine's events.
  void Notify(Lock lock);
  // Resets the streams that the machine has dropped, and frees those that have ended.
  void CleanUpStreams(Lock lock);

  const SessionOptions options_;
  const MachineClock clock_;
  BootTimer timer_;
  std::thread timer_thread_;
  std::thread dial_thread_;  // started by the timer thread

  std::mutex close_mutex_;  // held throughout Close, and taken before mutex_
  std::mutex mutex_;
  std::condition_variable dial_wanted_;  // awaited by the dial thread
  // Guarded by mutex_.
  SessionMachine machine_;
  std::map<StreamId, Stream> streams_;
  std::deque<ConnectStream> dials_;             // the first may be in progress
  std::list<std::shared_ptr<Waiter>> waiters_;  // Notify may wake one that has just left
  BootTime timer_due_ = BootTime::Infinite();
  bool stopping_ = false;
};

}  // namespace holdfast::client
