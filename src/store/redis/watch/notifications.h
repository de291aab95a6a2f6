// SPDX-License-Identifier: Apache-2.0
//
// Routes what the subscriber connection hears: wake-ups and force-releases to the listener, and
// watch events to the feed.
#pragma once

#include <string>

#include "src/store/redis/requests/responder.h"
#include "src/store/redis/watch/subscriber.h"
#include "src/store/redis/watch/watch_feed.h"

namespace holdfast::redis {

class Notifications final : public Subscriber::Listener {
 public:
  // Both outlive it.
  Notifications(WatchFeed* feed, Responder* responder) : feed_(*feed), responder_(*responder) {}

 private:
  void OnSubscribed(uint64_t request_id, bool continued) override {
    if (!feed_.OnSubscribed(request_id)) responder_.Answer(request_id, Subscribed{continued});
  }
  void OnSubscriptionLost(uint64_t request_id) override {
    responder_.AnswerUnreachable(request_id, false);
  }
  void OnWatchRefused(uint64_t request_id, const std::string& why) override {
    feed_.OnRefused(request_id);
    responder_.Answer(request_id, StoreFailure{StoreFailureKind::kRefused, false, why});
  }
  void OnWake(const KeyName& name, absl::string_view daemon) override {
    responder_.Emit({StoreEvent::Kind::kWake, name, {}, "", std::string(daemon)});
  }
  void OnForced(const KeyName& name, absl::string_view hold_id) override {
    responder_.Emit({StoreEvent::Kind::kForced, name, {}, "", {}, std::string(hold_id)});
  }
  void OnNews(absl::string_view message) override { feed_.OnMessage(message); }
  void OnNewsGap() override { feed_.OnGap(); }

  WatchFeed& feed_;
  Responder& responder_;
};

}  // namespace holdfast::redis
