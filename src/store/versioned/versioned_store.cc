// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/versioned_store.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/table/record_rules.h"
#include "src/store/uv_alarm.h"
#include "src/store/versioned/versioned_store_impl.h"

namespace holdfast {
namespace versioned {
namespace {

constexpr char kLostData[] = "it may have lost data";
constexpr size_t kAlarmsPerTurn = 256;
// The loop's timers stand still while the machine sleeps, so none is longer than that.
constexpr absl::Duration kLongestTimer = absl::Seconds(1);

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
      desks_(service_.get(), clock_),
      worker_(service_.get(), &desks_, &signs_, &outlet_, clock_, options.wall_clock,
              options.random()),
      watch_(service_.get(), &desks_, &worker_, &outlet_, clock_),
      grace_(service_.get(), clock_, options.wall_clock, options.max_lease,
             [this] { ReportGrace(); }),
      directory_(service_.get()),
      has_grace_periods_(options.max_lease > absl::ZeroDuration()),
      log_error_(std::move(options.log_error)),
      make_alarm_(std::move(make_alarm)),
      no_grace_(options.no_grace) {}

absl::Status VersionedStore::Start(StoreListener* listener) {
  outlet_.set_listener(listener);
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
      if (HasAnswer(requests[i]))
        outlet_.Answer(requests[i].id, Unreachable("there is no connection"));
    } else if (const auto* list = std::get_if<ListOp>(&requests[i].op)) {
      Ask(requests[i].id, *list);
    } else if (const auto* watch = std::get_if<WatchOp>(&requests[i].op)) {
      Ask(requests[i].id, *watch);
    } else if (const auto* unwatch = std::get_if<UnwatchOp>(&requests[i].op)) {
      watch_.End(*unwatch);
    } else if (const auto* tell = std::get_if<TellOp>(&requests[i].op);
               tell != nullptr && !worker_.IsWatched(tell->news.name)) {
      continue;
    } else if (const auto* subscribe = std::get_if<SubscribeOp>(&requests[i].op)) {
      Ask(requests[i].id, *subscribe);
    } else if (const auto* inspect = std::get_if<InspectOp>(&requests[i].op);
               inspect != nullptr && inspect->checks_pin) {
      Ask(requests[i].id, *inspect);
    } else if (const KeyName* name = KeyOf(requests[i]); ends) {
      EndSubscription(*name);
    } else if (name != nullptr) {
      if (const auto* acquire = std::get_if<AcquireOp>(&requests[i].op)) NoteAttempt(*acquire);
      desks_.DeskOf(*name).waiting.push_back({requests[i], followed});
      touched.push_back(*name);
    }
  }
  for (const KeyName& name : touched) {
    Desk* const found = desks_.Find(name);
    if (found != nullptr) worker_.Work(*found);
  }
  service_->SetWaiting(subscriptions_ > 0);
  service_->Flush();
  ArmTimer();
}

void VersionedStore::Ask(uint64_t id, const ListOp& op) {
  service_->List(op.ns, op.prefix, op.cursor, [this, id](const Page& page) {
    if (page.failed) return outlet_.Answer(id, page.failure);
    const BootTime now = clock_->Now();
    ListPage answer;
    answer.next_cursor = page.next_cursor;
    for (const auto& [name, snapshot] : page.records) {
      Desk* const found = desks_.Find(name);
      Moments moments = found != nullptr ? found->moments : Moments();
      const auto state = DecodeState(snapshot, worker_.CodecNow(), moments);
      if (!state.has_value() || !state->record.has_value()) continue;
      KeyReport report = table::ReportOf(name, *state->record, limits::kMaxHoldersInAnswer, now);
      if (!report.free()) answer.keys.push_back(std::move(report));
    }
    outlet_.Answer(id, std::move(answer));
  });
}

void VersionedStore::Ask(uint64_t id, const InspectOp& op) {
  service_->IsPinned(op.name, [this, id, op](bool pinned) {
    Desk& desk = desks_.DeskOf(op.name);
    desk.waiting.push_back({.request = {.id = id, .op = op}, .pinned = pinned});
    worker_.Work(desk);
  });
}

void VersionedStore::Ask(uint64_t id, const SubscribeOp& op) {
  Desk& desk = desks_.DeskOf(op.name);
  if (!desk.subscribed) ++subscriptions_;
  desk.subscribed = true;
  if (desk.watched) return outlet_.Answer(id, Subscribed());
  desk.watched = true;
  service_->Watch(op.name, [this, id, name = op.name](const Reply& reply) {
    Desk* const found = desks_.Find(name);
    if (reply.kind == Reply::Kind::kFailed) {
      if (found != nullptr) found->watched = false;
      EndSubscription(name);
      return outlet_.Answer(id, reply.failure);
    }
    if (found != nullptr) worker_.Learn(*found, reply.now);
    outlet_.Answer(id, Subscribed());
  });
}

void VersionedStore::EndSubscription(const KeyName& name) {
  Desk* const found = desks_.Find(name);
  if (found == nullptr || !found->subscribed) return;
  found->subscribed = false;
  --subscriptions_;
  desks_.PutAside(*found);
}

void VersionedStore::Ask(uint64_t id, const WatchOp& op) {
  watch_.Begin(op, [this, id](const Reply& reply) {
    if (reply.kind == Reply::Kind::kFailed) return outlet_.Answer(id, reply.failure);
    ArmTimer();
    outlet_.Answer(id, Subscribed());
  });
}

void VersionedStore::OnRevision(int64_t revision, bool replaced) {
  const int64_t before = std::max(worker_.ExchangeRevision(revision), std::exchange(progress_, 0));
  if (revision > before && !replaced) return;
  OnDataLost(
      absl::StrCat("has lost data: ", replaced ? "it was recreated" : "its revision has decreased",
                   ". Grants pause for --max-lease, and fencing tokens can repeat"));
}

void VersionedStore::OnDataLost(const std::string& why) {
  if (!has_grace_periods_) return;
  if (log_error_ != nullptr) log_error_(absl::StrCat(service_->Describe(), " ", why));
  has_lost_data_ = true;
  desks_.OnDataLost();
  grace_.NoteLoss();
}

void VersionedStore::OnServiceUp(const std::string& detail) {
  if (!has_grace_periods_) return SetUp(detail);
  grace_.Watch([this, detail] { SetUp(detail); });
  service_->Flush();
}

void VersionedStore::SetUp(const std::string& detail) {
  if (std::exchange(no_grace_, false)) grace_.End();
  up_ = true;
  Tell(StoreEvent::Kind::kUp, detail);
  ReportGrace();
}

void VersionedStore::ReportGrace() {
  const absl::Duration remaining = std::max(grace_.until() - clock_->Now(), absl::ZeroDuration());
  const bool in_grace = remaining > absl::ZeroDuration();
  worker_.set_grace_until(grace_.until());
  ArmTimer();
  if (!up_) return;
  const bool was_in_grace = std::exchange(in_grace_, in_grace);
  if (std::exchange(has_lost_data_, false) || (in_grace && !was_in_grace)) {
    Tell(StoreEvent::Kind::kForgot, kLostData);
  }
  if (was_in_grace && !in_grace) watch_.CatchUp();  // reclaims cause no events
  if (in_grace || was_in_grace) outlet_.Emit({StoreEvent::Kind::kGrace, {}, remaining, kLostData});
}

void VersionedStore::EndGrace() {
  grace_.End();
  service_->Flush();
}

void VersionedStore::OnServiceDown(const std::string& detail) {
  up_ = false;
  subscriptions_ = 0;
  reading_beats_ = false;
  watch_.Reset();
  desks_.OnServiceDown();
  Tell(StoreEvent::Kind::kDown, detail);
}

void VersionedStore::OnRecordChanged(const KeyName& name, Snapshot now) {
  if (name.ns == GraceRecordName().ns) return grace_.OnRecordChanged(name, now);
  Desk* const found = desks_.Find(name);
  if (found == nullptr || !found->watched) return;
  worker_.Learn(*found, now);
  desks_.PutAside(*found);
}

// With a watch, the release finds the waiter in the known state, and does not conflict first.
void VersionedStore::OnRecordWanted(const KeyName& name) {
  Desk* const found = desks_.Find(name);
  if (found != nullptr && found->idle() && !found->granted.empty()) worker_.WatchRecord(*found);
}

void VersionedStore::OnNewsMissed() { watch_.CatchUp(); }

void VersionedStore::OnAudience(bool listening) {
  worker_.set_watched_elsewhere(listening);
  StoreEvent event;
  event.kind = StoreEvent::Kind::kAudience;
  event.watched = listening;
  outlet_.Emit(std::move(event));
}

void VersionedStore::Tell(StoreEvent::Kind kind, const std::string& detail) {
  StoreEvent event;
  event.kind = kind;
  event.detail = detail;
  event.window = limits::kStoreWindow;
  outlet_.Emit(std::move(event));
}

void VersionedStore::ArmTimer() {
  if (timer_ == nullptr) return;
  const BootTime now = clock_->Now();
  BootTime next = up_ && needs_beats() ? next_beat_ : BootTime::Infinite();
  next = std::min({next, watch_.next_refresh(), desks_.next_alarm()});
  if (grace_.needs_timer())
    next = std::min(next, grace_.until() > now ? grace_.until() : now + kLongestTimer);
  if (!next.is_infinite()) timer_->Set(std::min(next - now, kLongestTimer));
}

void VersionedStore::OnTimer() {
  const BootTime now = clock_->Now();
  for (size_t i = 0; i < kAlarmsPerTurn; ++i) {
    Desk* const due = desks_.TakeDue(now);
    if (due == nullptr) break;
    Desk& desk = *due;
    if (!desk.idle()) continue;
    if (desk.remembered || !up_) {
      desks_.Forget(desk);
      continue;
    }
    const bool is_held = desk.state.record.has_value() && table::DueOf(*desk.state.record) > now;
    if (is_held && !desk.granted.empty() && !desk.watched) {
      worker_.WatchRecord(desk);
      desks_.PutAside(desk);
      continue;
    }
    desk.waiting.push_back({{.id = 0, .op = InspectOp{desk.name}}, false});
    worker_.Work(desk);
  }
  grace_.OnTimer();
  MindBeats(now);
  watch_.KeepListening(now);
  service_->Flush();
  ArmTimer();
}

void VersionedStore::NoteAttempt(const AcquireOp& op) {
  const operation::Attempt* const attempt = op.attempt();
  if (attempt == nullptr || attempt->place.daemon.empty()) return;
  queued_for_.insert(op.hold.name);
  if (!signs_.own().empty()) return;
  signs_.SetOwn(attempt->place.daemon);
  next_beat_ = BootTime();
}

void VersionedStore::MindBeats(BootTime now) {
  if (!up_ || now < next_beat_) return;
  next_beat_ = now + kSignInterval;
  absl::erase_if(queued_for_, [&](const KeyName& name) {
    const Desk* const desk = desks_.Find(name);
    const auto is_own = [&](const auto& standing) { return standing.place.daemon == signs_.own(); };
    return desk == nullptr || (desk->idle() && std::ranges::none_of(desk->state.line, is_own));
  });
  if (!needs_beats() || std::exchange(reading_beats_, true)) return;
  if (!signs_.own().empty()) service_->Beat(signs_.own());
  service_->ReadBeats([this](const std::vector<std::pair<std::string, int64_t>>& signs) {
    reading_beats_ = false;
    if (!signs.empty()) signs_.Note(signs, clock_->Now());
  });
}

}  // namespace versioned

std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, uv_loop_t* loop) {
  return MakeVersionedStore(std::move(options), UvAlarms(loop));
}

std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm) {
  return std::make_unique<versioned::VersionedStore>(std::move(options), std::move(make_alarm));
}

}  // namespace holdfast
