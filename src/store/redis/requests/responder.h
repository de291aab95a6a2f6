// SPDX-License-Identifier: Apache-2.0
//
// Passes one server's results and events to the store's listener. If the server has replicas, or
// some are required, grants and renewals wait here until it has confirmed that it is still the
// primary and that enough replicas have them (failover/acknowledgements.h).
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "src/base/clock.h"
#include "src/store/redis/failover/acknowledgements.h"
#include "src/store/redis/net/log.h"
#include "src/store/redis/protocol/codec.h"
#include "src/store/store.h"

namespace holdfast::redis {

// The request ids of the reads and listings that WatchFeed (watch/watch_feed.h) makes by itself.
inline constexpr uint64_t kFeedRequestId = 0;
inline constexpr uint64_t kFeedListingId = UINT64_MAX;

class Responder {
 public:
  // Takes the result of a request that the store made itself: one of WatchFeed, or a write that is
  // repeated after a data loss (kFirstRepeatId and above). Returns false to pass it to the listener
  // all the same.
  using OnInternalResult = std::function<bool(uint64_t id, const Result& result)>;

  Responder(size_t acked_replicas, Connection* connection, const Clock& clock, LogFunction log,
            OnInternalResult on_internal_result, std::function<void()> on_first_grant);

  // Null: nothing is passed on.
  void set_listener(StoreListener* listener) { listener_ = listener; }
  StoreListener* listener() const { return listener_; }
  // The message of RespondUnreachable().
  void set_unreachable_reason(std::string why) { unreachable_reason_ = std::move(why); }

  void Respond(uint64_t id, Result&& result);
  void RespondUnreachable(uint64_t id, bool maybe_applied);
  void Emit(StoreEvent event);

  bool has_granted() const { return has_granted_; }
  Acknowledgements& acknowledgements() { return acknowledgements_; }

 private:
  void Deliver(uint64_t id, Result&& result);
  void LogRefusal(const StoreFailure& failure);

  const Clock& clock_;
  const LogFunction log_;
  const OnInternalResult on_internal_result_;
  const std::function<void()> on_first_grant_;
  Acknowledgements acknowledgements_;
  StoreListener* listener_ = nullptr;
  std::string unreachable_reason_;
  BootTime refusal_logged_;
  bool has_granted_ = false;
};

}  // namespace holdfast::redis
