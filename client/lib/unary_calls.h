// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <utility>

#include "client/lib/dialer.h"
#include "client/lib/failure_detector.h"
#include "client/lib/fork_guard.h"
#include "holdfast/v1/lock.grpc.pb.h"
#include "src/base/clock.h"

namespace holdfast::client {

// How long a response may take beyond an acquire's wait.
inline constexpr absl::Duration kResponseTimeout = absl::Seconds(10);

// The address at which a call of UnaryCalls met this outage, or empty.
std::string AddressOf(const absl::Status& status);

// Makes the calls that need no session, over one connection that it replaces if it fails.
// Thread-safe.
class UnaryCalls {
 public:
  using Rpc = std::function<grpc::Status(v1::LockService::Stub&, grpc::ClientContext&)>;

  struct Outcome {
    absl::Status status;    // StoppedError() after a stop
    bool reached = false;   // the request may have left this process
    bool answered = false;  // the status is a daemon's
    BootTime sent{};
  };

  // Delays Close while it exists.
  using Operation = std::shared_ptr<void>;

  explicit UnaryCalls(Dialer& dialer, std::stop_token closed = {}, size_t first_turn = 0)
      : dialer_(dialer), closed_(std::move(closed)), turn_(first_turn) {}

  // Whether this is a forked child's copy. Then nothing else may be called.
  bool inherited() const { return fork_guard_.inherited(); }
  const Dialer& dialer() const { return dialer_; }
  // Stops when the client is closed.
  const std::stop_token& closed() const { return closed_; }

  // Makes the call at the current daemon, which may take `wait` and then the response timeout. The
  // call ends early if the daemon fails; see FailureDetector. `limit` bounds the whole, including
  // connecting.
  Outcome Once(const Rpc& rpc, absl::Duration wait, const std::stop_token& stop,
               absl::Duration limit = absl::InfiniteDuration());
  // The same for a streaming call, which may take `timeout`.
  Outcome Stream(const Rpc& rpc, absl::Duration timeout);
  // Makes a call that is safe to repeat, at one daemon after another; see Dialer::Retry.
  template <typename Request, typename Response>
  absl::StatusOr<Response> Call(grpc::Status (v1::LockService::Stub::*method)(grpc::ClientContext*,
                                                                              const Request&,
                                                                              Response*),
                                const Request& request, const RetryPolicy& policy = {},
                                const std::stop_token& stop = {}) {
    Response response;
    const Rpc rpc = [&](auto& stub, auto& context) {
      return (stub.*method)(&context, request, &response);
    };
    absl::Status status = dialer_.Retry([&] { return Once(rpc, {}, stop).status; }, policy, stop);
    if (!status.ok()) return status;
    return response;
  }

  Operation Begin();
  // Waits for all operations, and disconnects. Request the stop of `closed` first.
  void Close();

 private:
  struct Connection {
    Connection(const Dialer& dialer, std::shared_ptr<grpc::Channel> dialed, size_t dialed_turn)
        : channel(std::move(dialed)), turn(dialed_turn), detector(dialer, channel, turn) {}

    const GrpcUse grpc_use;
    const std::shared_ptr<grpc::Channel> channel;
    const size_t turn;
    v1::LockService::Stub stub{channel};
    FailureDetector detector;
  };

  struct Timeouts {
    absl::Duration response;
    absl::Duration total = absl::InfiniteDuration();  // including connecting
    bool has_wait = false;
  };

  absl::StatusOr<std::shared_ptr<Connection>> Current();
  Outcome Attempt(const Rpc& rpc, const Timeouts& timeouts, const std::stop_token& stop);
  Outcome Send(Connection& connection, const Rpc& rpc, const Timeouts& timeouts,
               const std::stop_token& stop);

  const ForkGuard fork_guard_;
  Dialer& dialer_;
  const std::stop_token closed_;

  std::mutex mutex_;
  std::condition_variable operations_ended_;  // awaited by Close
  // Guarded by mutex_.
  std::shared_ptr<Connection> current_;
  size_t turn_;
  int operations_ = 0;
};

}  // namespace holdfast::client
