// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/key_watch.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "src/store/versioned/news_codec.h"

namespace holdfast::versioned {

void KeyWatch::Begin(const WatchOp& op, OnReply on_reply) {
  if (std::ranges::count(watches_, op) == 0) watches_.push_back(op);
  runner_.set_watched_here(watches_);
  Register([this, op, on_reply = std::move(on_reply)](const Reply& reply) {
    if (reply.kind != Reply::Kind::kFailed && std::ranges::count(watches_, op) > 0) {
      listening_ = true;
      if (scanned_.insert(op).second) Scan(op, "");
    }
    on_reply(reply);
  });
}

void KeyWatch::End(const UnwatchOp& op) {
  if (std::erase_if(watches_, [&](const WatchOp& watch) { return op.Ends(watch); }) == 0) return;
  if (watches_.empty()) {
    service_->Unlisten();
    return Reset();
  }
  std::erase_if(scanned_, [&](const WatchOp& watch) { return op.Ends(watch); });
  runner_.set_watched_here(watches_);
  entries_.StopTracking(watches_);
  Register([](const Reply& /*reply*/) {});
}

void KeyWatch::Register(OnReply on_reply) {
  next_listen_ = clock_->Now() + limits::kWatchRefresh;
  to_register_.push_back(std::move(on_reply));
  if (!registering_) SendRegistration();
}

void KeyWatch::SendRegistration() {
  registering_ = true;
  const auto on_reply = [this, sent = clock_->Now(),
                         waiting = std::exchange(to_register_, {})](const Reply& reply) {
    registering_ = false;
    if (reply.kind != Reply::Kind::kFailed) OnRegistered(sent);
    for (const OnReply& one : waiting) one(reply);
    if (reply.kind == Reply::Kind::kFailed || watches_.empty()) {
      for (const OnReply& one : std::exchange(to_register_, {})) one(reply);
    } else if (!registering_ && !to_register_.empty()) {
      SendRegistration();
    }
  };
  service_->SetWatches(watches_);
  service_->Listen(on_reply);
}

// A registration can expire on an intact connection, as when the daemon is paused.
void KeyWatch::OnRegistered(BootTime sent) {
  if (std::exchange(registered_until_, sent + limits::kWatchSpan) < clock_->Now()) CatchUp();
}

void KeyWatch::Reset() {
  listening_ = read_failed_ = false;
  watches_.clear();
  runner_.set_watched_here({});
  scanned_.clear();
  entries_.StopTracking();
}

void KeyWatch::CatchUp() {
  if (!listening_) return;
  for (const WatchOp& watch : watches_) Scan(watch, "");
  notifier_.Emit({StoreEvent::Kind::kNewsMissed, {}, {}, "watch events may have been missed"});
}

void KeyWatch::OnNews(const std::string& news, int64_t revision) {
  if (!listening_) return;
  for (KeyNews& one : DecodeNews(news, revision)) {
    if (!runner_.IsWatchedHere(one.name)) continue;
    UpdateTracking(one);
    StoreEvent event;
    event.kind = StoreEvent::Kind::kNews;
    event.news = std::make_shared<const KeyNews>(std::move(one));
    notifier_.Emit(std::move(event));
  }
}

// Other daemons stop publishing events when the service forgets that this one listens.
void KeyWatch::KeepListening(BootTime now) {
  if (!listening_ || now < next_listen_) return;
  if (std::exchange(read_failed_, false)) CatchUp();
  Register([](const Reply& /*reply*/) {});  // the next refresh makes up for a failure
}

void KeyWatch::Scan(const WatchOp& op, const std::string& cursor) {
  if (op.exact) {
    const KeyName name{op.ns, op.prefix};
    return service_->Read(name, [this, op, name](const Reply& reply) {
      read_failed_ = read_failed_ || reply.kind == Reply::Kind::kFailed;
      if (reply.kind == Reply::Kind::kFailed || !scanned_.contains(op)) return;
      if (reply.now.version.exists() && entries_.can_track_more()) Track(name, reply.now);
    });
  }
  service_->List(op.ns, op.prefix, cursor, [this, op](const Page& page) {
    read_failed_ = read_failed_ || page.failed;
    if (page.failed || !scanned_.contains(op)) return;
    for (const auto& [name, snapshot] : page.records) {
      if (!entries_.can_track_more()) return;
      Track(name, snapshot);
    }
    if (!page.next_cursor.empty()) Scan(op, page.next_cursor);
  });
}

void KeyWatch::Track(const KeyName& name, const Snapshot& snapshot) {
  KeyEntry& entry = entries_.FindOrAdd(name);
  entries_.Track(entry);
  if (!entry.idle()) return;
  runner_.Learn(entry, snapshot);
  entries_.KeepOrForget(entry);
}

void KeyWatch::UpdateTracking(const KeyNews& news) {
  KeyEntry* const found = entries_.Find(news.name);
  if (news.kind == KeyNews::Kind::kGranted) {
    if (found != nullptr && found->tracked) return;
    if (!entries_.can_track_more()) return;
    KeyEntry& entry = entries_.FindOrAdd(news.name);
    entries_.Track(entry);
    if (entry.idle()) entries_.SetAlarm(entry, std::min(entry.alarm, clock_->Now() + news.lease));
  } else if (news.kind != KeyNews::Kind::kWaiting && found != nullptr) {
    KeyEntry& entry = *found;
    const bool only_tracked = entry.tracked && entry.granted.empty() && !entry.subscribed;
    if (only_tracked && entry.idle() && RulesOf(news.mode).alone) entries_.Forget(entry);
  }
}

}  // namespace holdfast::versioned
