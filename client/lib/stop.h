// SPDX-License-Identifier: Apache-2.0
//
// Connects stop tokens to each other, to pauses and to gRPC calls.
#pragma once

#include <grpcpp/client_context.h>

#include <condition_variable>
#include <functional>
#include <mutex>
#include <stop_token>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace holdfast::client {

inline absl::Status StoppedError() {
  return absl::CancelledError("stop was requested, or the client was closed");
}

// Waits between two attempts, unless stop is requested.
inline void Pause(absl::Duration span, const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, absl::ToChronoNanoseconds(span),
                                         [] { return false; });
}

// Stops when either of two tokens does.
class EitherStop {
 public:
  EitherStop(const std::stop_token& a, const std::stop_token& b)
      : a_(a, [this] { source_.request_stop(); }), b_(b, [this] { source_.request_stop(); }) {}
  std::stop_token token() const { return source_.get_token(); }

 private:
  std::stop_source source_;
  std::stop_callback<std::function<void()>> a_;
  std::stop_callback<std::function<void()>> b_;
};

struct StoppableCall {
  StoppableCall(absl::Duration timeout, const std::stop_token& stop)
      : on_stop(stop, [this] { context.TryCancel(); }) {
    context.set_deadline(gpr_time_from_nanos(absl::ToInt64Nanoseconds(timeout), GPR_TIMESPAN));
  }
  grpc::ClientContext context;
  std::stop_callback<std::function<void()>> on_stop;
};

}  // namespace holdfast::client
