// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/versioned_store.h"

#include <utility>
#include <variant>

#include "src/base/limits.h"
#include "src/store/table/record_rules.h"
#include "src/store/uv_alarm.h"
#include "src/store/versioned/news_codec.h"
#include "src/store/versioned/versioned_store_impl.h"

namespace holdfast {
namespace versioned {
namespace {

StoreFailure Unreachable(const std::string& message) {
  return {.kind = StoreFailureKind::kUnreachable, .maybe_applied = false, .message = message};
}

// Of a request that is about one key, and takes its turn with the others of that key.
const KeyName* KeyOf(const StoreRequest& request) {
  return std::visit(
      [](const auto& op) -> const KeyName* {
        if constexpr (requires { op.hold.name; }) {
          return &op.hold.name;
        } else if constexpr (requires { op.news.name; }) {
          return &op.news.name;
        } else if constexpr (requires { op.name; }) {
          return &op.name;
        } else {
          return nullptr;
        }
      },
      request.op);
}

}  // namespace

VersionedStore::VersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm)
    : service_(std::move(options.service)),
      clock_(options.clock),
      wall_clock_(options.wall_clock),
      random_(std::move(options.random)),
      new_tag_(
          [this, last = random_()]() mutable { return last == UINT64_MAX ? last = 1 : ++last; }),
      make_alarm_(std::move(make_alarm)) {}

CodecTime VersionedStore::CodecNow() const {
  return {clock_->Now(), wall_clock_ != nullptr ? wall_clock_->UnixMillis() : 0};
}

absl::Status VersionedStore::Start(StoreListener* listener) {
  listener_ = listener;
  timer_ = make_alarm_([this] { OnTimer(); });
  return service_->Start(this);
}

void VersionedStore::Stop() {
  if (timer_ == nullptr) return;
  timer_ = nullptr;
  service_->Stop();
  pending_.clear();
}

void VersionedStore::Flush() {
  if (timer_ == nullptr) return;
  const std::vector<StoreRequest> requests = std::exchange(pending_, {});
  std::vector<KeyName> touched;
  for (size_t i = 0; i < requests.size(); ++i) {
    const bool followed = i + 1 < requests.size() && FollowsRelease(requests[i], requests[i + 1]);
    const bool ends = std::holds_alternative<UnsubscribeOp>(requests[i].op);
    if (!up_) {
      if (HasAnswer(requests[i])) Answer(requests[i].id, Unreachable("there is no connection"));
    } else if (const auto* list = std::get_if<ListOp>(&requests[i].op)) {
      Ask(requests[i].id, *list);
    } else if (const auto* watch = std::get_if<WatchOp>(&requests[i].op)) {
      Ask(requests[i].id, *watch);
    } else if (std::holds_alternative<UnwatchOp>(requests[i].op)) {
      EndWatching();
    } else if (const auto* subscribe = std::get_if<SubscribeOp>(&requests[i].op)) {
      Ask(requests[i].id, *subscribe);
    } else if (const KeyName* name = KeyOf(requests[i]); ends) {
      EndSubscription(*name);
    } else if (name != nullptr) {
      if (const auto* acquire = std::get_if<AcquireOp>(&requests[i].op)) {
        if (signs_.own().empty() && !acquire->place.daemon.empty()) {
          signs_.SetOwn(acquire->place.daemon);
          next_beat_ = BootTime();
        }
      }
      DeskOf(*name).waiting.push_back({requests[i], followed});
      touched.push_back(*name);
    }
  }
  for (const KeyName& name : touched) {
    const auto it = desks_.find(name);
    if (it != desks_.end()) Work(*it->second);
  }
  service_->Flush();
  ArmTimer();
}

void VersionedStore::Ask(uint64_t id, const ListOp& op) {
  service_->List(op.ns, op.prefix, op.cursor, [this, id](const Page& page) {
    if (page.failed) return Answer(id, page.failure);
    const BootTime now = clock_->Now();
    ListPage answer;
    answer.next_cursor = page.next_cursor;
    for (const auto& [name, snapshot] : page.records) {
      const auto it = desks_.find(name);
      Moments moments = it != desks_.end() ? it->second->moments : Moments();
      const auto state = DecodeState(snapshot, CodecNow(), moments);
      if (!state.has_value() || !state->record.has_value()) continue;
      KeyReport report = table::ReportOf(name, *state->record, limits::kMaxHoldersInAnswer, now);
      if (!report.free()) answer.keys.push_back(std::move(report));
    }
    Answer(id, std::move(answer));
  });
}

void VersionedStore::Ask(uint64_t id, const SubscribeOp& op) {
  Desk& desk = DeskOf(op.name);
  if (!desk.subscribed) ++subscriptions_;
  desk.subscribed = true;
  if (desk.watched) return Answer(id, Subscribed());
  desk.watched = true;
  service_->Watch(op.name, [this, id, name = op.name](const Reply& reply) {
    const auto it = desks_.find(name);
    if (reply.kind == Reply::Kind::kFailed) {
      if (it != desks_.end()) it->second->watched = false;
      EndSubscription(name);
      return Answer(id, reply.failure);
    }
    if (it != desks_.end()) Learn(*it->second, reply.now);
    Answer(id, Subscribed());
  });
}

void VersionedStore::EndSubscription(const KeyName& name) {
  const auto it = desks_.find(name);
  if (it == desks_.end() || !it->second->subscribed) return;
  it->second->subscribed = false;
  --subscriptions_;
  PutAside(*it->second);
}

void VersionedStore::Ask(uint64_t id, const WatchOp& op) {
  service_->Listen([this, id, op](const Reply& reply) {
    if (reply.kind == Reply::Kind::kFailed) return Answer(id, reply.failure);
    listening_ = true;
    next_listen_ = clock_->Now() + limits::kWatchRefresh;
    ArmTimer();
    if (looked_through_.emplace(op.ns, op.prefix).second) LookThrough(op.ns, op.prefix, "");
    Answer(id, Subscribed());
  });
}

void VersionedStore::EndWatching() {
  if (listening_) service_->Unlisten();
  listening_ = false;
  looked_through_.clear();
  looked_after_ = 0;
  for (const auto& [name, desk] : desks_) desk->looked_after = false;
}

void VersionedStore::OnServiceUp(const std::string& detail) {
  up_ = true;
  Tell(StoreEvent::Kind::kUp, detail);
}

void VersionedStore::OnServiceDown(const std::string& detail) {
  up_ = false;
  listening_ = false;
  looked_through_.clear();
  looked_after_ = 0;
  subscriptions_ = 0;
  for (const auto& [name, desk] : desks_) {
    desk->subscribed = desk->watched = desk->looked_after = false;
    desk->as_of = 0;  // a restored or emptied service comes back with lower revisions
  }
  Tell(StoreEvent::Kind::kDown, detail);
}

void VersionedStore::OnRecordChanged(const KeyName& name, Snapshot now) {
  const auto it = desks_.find(name);
  if (it == desks_.end() || !it->second->watched) return;
  Learn(*it->second, now);
  PutAside(*it->second);
}

void VersionedStore::OnNews(std::string news, int64_t revision) {
  if (!listening_) return;
  for (KeyNews& one : DecodeNews(news, revision)) {
    LookOutFor(one);
    StoreEvent event;
    event.kind = StoreEvent::Kind::kNews;
    event.news = std::make_shared<const KeyNews>(std::move(one));
    listener_->OnStoreEvent(std::move(event));
  }
}

void VersionedStore::OnNewsMissed() { Tell(StoreEvent::Kind::kNewsMissed, ""); }

void VersionedStore::OnAudience(bool listening) {
  audience_ = listening;
  StoreEvent event;
  event.kind = StoreEvent::Kind::kAudience;
  event.watched = listening;
  listener_->OnStoreEvent(std::move(event));
}

void VersionedStore::Answer(uint64_t id, decltype(StoreReply::result) result) {
  listener_->OnStoreReply({.id = id, .result = std::move(result)});
}

void VersionedStore::Tell(StoreEvent::Kind kind, const std::string& detail) {
  StoreEvent event;
  event.kind = kind;
  event.detail = detail;
  event.window = limits::kStoreWindow;
  listener_->OnStoreEvent(std::move(event));
}

void VersionedStore::Wake(const KeyName& name, const std::string& daemon) {
  StoreEvent event;
  event.kind = StoreEvent::Kind::kWake;
  event.name = name;
  event.daemon = daemon;
  listener_->OnStoreEvent(std::move(event));
}

}  // namespace versioned

std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, uv_loop_t* loop) {
  return MakeVersionedStore(std::move(options), UvAlarms(loop));
}

std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm) {
  return std::make_unique<versioned::VersionedStore>(std::move(options), std::move(make_alarm));
}

}  // namespace holdfast
