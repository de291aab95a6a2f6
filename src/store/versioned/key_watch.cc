// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/key_watch.h"

#include <algorithm>
#include <memory>

#include "src/store/versioned/news_codec.h"

namespace holdfast::versioned {

void KeyWatch::Begin(const WatchOp& op) {
  listening_ = true;
  worker_.set_watched_here(true);
  next_listen_ = clock_->Now() + limits::kWatchRefresh;
  if (looked_through_.emplace(op.ns, op.prefix).second) LookThrough(op.ns, op.prefix, "");
}

void KeyWatch::End() {
  if (listening_) service_->Unlisten();
  Reset();
}

void KeyWatch::Reset() {
  listening_ = false;
  worker_.set_watched_here(false);
  looked_through_.clear();
  desks_.StopLookingAfter();
}

void KeyWatch::OnNews(const std::string& news, int64_t revision) {
  if (!listening_) return;
  for (KeyNews& one : DecodeNews(news, revision)) {
    LookOutFor(one);
    StoreEvent event;
    event.kind = StoreEvent::Kind::kNews;
    event.news = std::make_shared<const KeyNews>(std::move(one));
    outlet_.Emit(std::move(event));
  }
}

// Other daemons stop publishing events when the service forgets that this one listens.
void KeyWatch::KeepListening(BootTime now) {
  if (!listening_ || now < next_listen_) return;
  next_listen_ = now + limits::kWatchRefresh;
  service_->Listen([](const Reply& /*reply*/) {});  // the next refresh makes up for a failure
}

void KeyWatch::LookThrough(const std::string& ns, const std::string& prefix,
                           const std::string& cursor) {
  service_->List(ns, prefix, cursor, [this, ns, prefix](const Page& page) {
    if (page.failed || !listening_) return;
    for (const auto& [name, snapshot] : page.records) {
      if (!desks_.can_look_after_more()) return;
      Desk& desk = desks_.DeskOf(name);
      desks_.LookAfter(desk);
      if (!desk.idle()) continue;
      worker_.Learn(desk, snapshot);
      desks_.PutAside(desk);
    }
    if (!page.next_cursor.empty()) LookThrough(ns, prefix, page.next_cursor);
  });
}

void KeyWatch::LookOutFor(const KeyNews& news) {
  Desk* const found = desks_.Find(news.name);
  if (news.kind == KeyNews::Kind::kGranted) {
    if (found != nullptr && found->looked_after) return;
    if (!desks_.can_look_after_more()) return;
    Desk& desk = desks_.DeskOf(news.name);
    desks_.LookAfter(desk);
    if (desk.idle()) desks_.SetAlarm(desk, std::min(desk.alarm, clock_->Now() + news.lease));
  } else if (news.kind != KeyNews::Kind::kWaiting && found != nullptr) {
    Desk& desk = *found;
    const bool for_that_only = desk.looked_after && desk.granted.empty() && !desk.subscribed;
    if (for_that_only && desk.idle() && RulesOf(news.mode).alone) desks_.Forget(desk);
  }
}

}  // namespace holdfast::versioned
