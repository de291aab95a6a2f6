// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/versioned_store.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/roster.h"
#include "src/store/table/record_rules.h"
#include "src/store/uv_alarm.h"
#include "src/store/versioned/grace_record.h"
#include "src/store/versioned/key_watch.h"
#include "src/store/versioned/record_directory.h"

namespace holdfast {
namespace versioned {
namespace {

constexpr char kLostData[] = "it may have lost data";
constexpr size_t kAlarmsPerIteration = 256;
// The loop's timers stop while the machine is suspended, so they are kept short.
constexpr absl::Duration kLongestTimer = absl::Seconds(1);

StoreFailure Unreachable(const std::string& message) {
  return {.kind = StoreFailureKind::kUnreachable, .maybe_applied = false, .message = message};
}

// The key in whose entry the request is queued; null if it is not about one key.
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

// Passes requests to their keys' entries, follows the state of the service, and runs the timer.
class VersionedStore final : public Store, public ServiceListener {
 public:
  VersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm);
  ~VersionedStore() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { pending_.push_back(std::move(request)); }
  void Flush() override;
  std::string Describe() const override { return service_->Describe(); }
  void EndGrace() override;
  Directory* directory() override { return &directory_; }
  void Stop() override;

  void OnRevision(int64_t revision, bool replaced) override;
  void OnDataLost(const std::string& why) override;
  void OnUnconfirmed(BootTime until) override;
  void OnProtected(int64_t revision, BootTime until) override;
  void OnProgress(int64_t revision) override { progress_ = std::max(progress_, revision); }
  void OnServiceUp(const std::string& detail) override;
  void OnServiceDown(const std::string& detail) override;
  void OnRecordChanged(const KeyName& name, Snapshot now) override;
  void OnRecordWanted(const KeyName& name) override;
  void OnNews(std::string news, int64_t revision) override { watch_.OnNews(news, revision); }
  void OnNewsMissed() override;
  void OnAudience(bool listening) override;

 private:
  void Handle(uint64_t id, const InspectOp& op);
  void Handle(uint64_t id, const ListOp& op);
  void Handle(uint64_t id, const SubscribeOp& op);
  void Handle(uint64_t id, const WatchOp& op);
  void EndSubscription(const KeyName& name);
  void EmitStatus(StoreEvent::Kind kind, const std::string& detail);
  void SetUp(const std::string& detail);
  void ReportGrace();
  void ArmTimer();
  void OnTimer();
  void NoteAttempt(const AcquireOp& op);
  bool needs_heartbeats() const {
    return subscriptions_ > 0 || !queued_for_.empty() || tried_beside_waiters_;
  }
  void ExchangeHeartbeats(BootTime now);

  const std::unique_ptr<RecordService> service_;
  const Clock* const clock_;
  Notifier notifier_;
  Heartbeats heartbeats_;
  KeyEntries entries_;
  RequestRunner runner_;
  KeyWatch watch_;
  GraceRecord grace_;
  RecordDirectory directory_;
  const bool has_grace_periods_;
  const std::function<void(const std::string&)> log_error_;
  const MakeAlarm make_alarm_;
  std::unique_ptr<Alarm> timer_;  // null before Start() and after Stop()

  bool up_ = false;
  bool no_grace_;
  int64_t progress_ = 0;        // so that an idle daemon notices a restore too
  bool has_lost_data_ = false;  // and the listener has not been notified yet
  bool in_grace_ = false;       // as last reported to the listener
  bool pauses_ = false;         // the same, for any cause
  std::vector<StoreRequest> pending_;
  size_t subscriptions_ = 0;
  // The keys in whose wait queues this daemon may have a waiter. It has no subscription to one that
  // it holds itself.
  absl::flat_hash_set<KeyName> queued_for_;
  bool tried_beside_waiters_ = false;  // for a permit, since the heartbeats were last read
  bool reading_heartbeats_ = false;    // more would pile up at a slow service
  BootTime next_heartbeat_;
};

VersionedStore::VersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm)
    : service_(std::move(options.service)),
      clock_(options.clock),
      entries_(service_.get(), clock_),
      runner_(service_.get(), &entries_, &heartbeats_, &notifier_, clock_, options.wall_clock,
              options.random()),
      watch_(service_.get(), &entries_, &runner_, &notifier_, clock_),
      grace_(service_.get(), clock_, options.wall_clock, options.max_lease,
             [this] { ReportGrace(); }),
      directory_(service_.get()),
      has_grace_periods_(options.max_lease > absl::ZeroDuration()),
      log_error_(std::move(options.log_error)),
      make_alarm_(std::move(make_alarm)),
      no_grace_(options.no_grace) {}

absl::Status VersionedStore::Start(StoreListener* listener) {
  notifier_.set_listener(listener);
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
        notifier_.Respond(requests[i].id, Unreachable("there is no connection"));
    } else if (const auto* list = std::get_if<ListOp>(&requests[i].op)) {
      Handle(requests[i].id, *list);
    } else if (const auto* watch = std::get_if<WatchOp>(&requests[i].op)) {
      Handle(requests[i].id, *watch);
    } else if (const auto* unwatch = std::get_if<UnwatchOp>(&requests[i].op)) {
      watch_.End(*unwatch);
    } else if (const auto* publish = std::get_if<TellOp>(&requests[i].op);
               publish != nullptr && !runner_.IsWatched(publish->news.name)) {
      continue;
    } else if (const auto* subscribe = std::get_if<SubscribeOp>(&requests[i].op)) {
      Handle(requests[i].id, *subscribe);
    } else if (const auto* inspect = std::get_if<InspectOp>(&requests[i].op);
               inspect != nullptr && inspect->checks_pin) {
      Handle(requests[i].id, *inspect);
    } else if (const KeyName* name = KeyOf(requests[i]); ends) {
      EndSubscription(*name);
    } else if (name != nullptr) {
      if (const auto* acquire = std::get_if<AcquireOp>(&requests[i].op)) NoteAttempt(*acquire);
      entries_.FindOrAdd(*name).waiting.push_back({requests[i], followed});
      touched.push_back(*name);
    }
  }
  for (const KeyName& name : touched) {
    KeyEntry* const found = entries_.Find(name);
    if (found != nullptr) runner_.Run(*found);
  }
  service_->SetWaiting(subscriptions_ > 0);
  service_->Flush();
  ArmTimer();
}

void VersionedStore::Handle(uint64_t id, const ListOp& op) {
  service_->List(op.ns, op.prefix, op.cursor, [this, id](const Page& page) {
    if (page.failed) return notifier_.Respond(id, page.failure);
    const BootTime now = clock_->Now();
    ListPage response;
    response.next_cursor = page.next_cursor;
    for (const auto& [name, snapshot] : page.records) {
      KeyEntry* const found = entries_.Find(name);
      Moments moments = found != nullptr ? found->moments : Moments();
      const auto state = DecodeState(snapshot, runner_.CodecNow(), moments);
      if (!state.has_value() || !state->record.has_value()) continue;
      KeyReport report = table::ReportOf(name, *state->record, limits::kMaxHoldersInAnswer, now);
      if (!report.free()) response.keys.push_back(std::move(report));
    }
    notifier_.Respond(id, std::move(response));
  });
}

void VersionedStore::Handle(uint64_t id, const InspectOp& op) {
  service_->IsPinned(op.name, [this, id, op](bool pinned) {
    KeyEntry& entry = entries_.FindOrAdd(op.name);
    entry.waiting.push_back({.request = {.id = id, .op = op}, .pinned = pinned});
    runner_.Run(entry);
  });
}

void VersionedStore::Handle(uint64_t id, const SubscribeOp& op) {
  KeyEntry& entry = entries_.FindOrAdd(op.name);
  if (!entry.subscribed) ++subscriptions_;
  entry.subscribed = true;
  if (entry.watched) return notifier_.Respond(id, Subscribed());
  entry.watched = true;
  service_->Watch(op.name, [this, id, name = op.name](const Reply& reply) {
    KeyEntry* const found = entries_.Find(name);
    if (reply.kind == Reply::Kind::kFailed) {
      if (found != nullptr) found->watched = false;
      EndSubscription(name);
      return notifier_.Respond(id, reply.failure);
    }
    if (found != nullptr) runner_.Learn(*found, reply.now);
    notifier_.Respond(id, Subscribed());
  });
}

void VersionedStore::EndSubscription(const KeyName& name) {
  KeyEntry* const found = entries_.Find(name);
  if (found == nullptr || !found->subscribed) return;
  found->subscribed = false;
  --subscriptions_;
  entries_.KeepOrForget(*found);
}

void VersionedStore::Handle(uint64_t id, const WatchOp& op) {
  watch_.Begin(op, [this, id](const Reply& reply) {
    if (reply.kind == Reply::Kind::kFailed) return notifier_.Respond(id, reply.failure);
    ArmTimer();
    notifier_.Respond(id, Subscribed());
  });
}

void VersionedStore::OnRevision(int64_t revision, bool replaced) {
  const int64_t before = std::max(runner_.ExchangeRevision(revision), std::exchange(progress_, 0));
  if (revision > before && !replaced) return;
  OnDataLost(absl::StrCat(
      "has lost data: ", replaced ? "it was restored or recreated" : "its revision has decreased",
      ". Grants pause for --max-lease, and fencing tokens can repeat"));
}

void VersionedStore::OnDataLost(const std::string& why) {
  if (!has_grace_periods_) return;
  if (log_error_ != nullptr) log_error_(absl::StrCat(service_->Describe(), " ", why));
  has_lost_data_ = true;
  entries_.OnDataLost();
  grace_.NoteLoss();
}

void VersionedStore::OnUnconfirmed(BootTime until) {
  if (std::exchange(runner_.roster().unconfirmed_until, until) != until) ReportGrace();
}

void VersionedStore::OnProtected(int64_t revision, BootTime until) {
  runner_.roster().protected_revision = revision;
  runner_.roster().protected_until = until;
}

void VersionedStore::OnServiceUp(const std::string& detail) {
  if (!has_grace_periods_) return SetUp(detail);
  grace_.Watch([this, detail] { SetUp(detail); });
  service_->Flush();
}

void VersionedStore::SetUp(const std::string& detail) {
  if (std::exchange(no_grace_, false)) grace_.End();
  up_ = true;
  EmitStatus(StoreEvent::Kind::kUp, detail);
  ReportGrace();
}

void VersionedStore::ReportGrace() {
  const absl::Duration remaining = std::max(grace_.until() - clock_->Now(), absl::ZeroDuration());
  const bool in_grace = remaining > absl::ZeroDuration();
  runner_.set_grace_until(grace_.until());
  ArmTimer();
  if (!up_) return;
  const bool was_in_grace = std::exchange(in_grace_, in_grace);
  if (std::exchange(has_lost_data_, false) || (in_grace && !was_in_grace)) {
    EmitStatus(StoreEvent::Kind::kForgot, kLostData);
  }
  if (was_in_grace && !in_grace) watch_.CatchUp();  // reclaims cause no events
  // To the engine, the wait for a confirmation is a grace period too.
  const absl::Duration pause = std::max(remaining, runner_.roster().UnconfirmedFor(clock_->Now()));
  if (std::exchange(pauses_, pause > absl::ZeroDuration()) || pauses_)
    notifier_.Emit(
        {StoreEvent::Kind::kGrace, {}, pause, pause > remaining ? kUnconfirmedDaemon : kLostData});
}

void VersionedStore::EndGrace() {
  grace_.End();
  service_->Flush();
}

void VersionedStore::OnServiceDown(const std::string& detail) {
  up_ = false;
  subscriptions_ = 0;
  reading_heartbeats_ = false;
  watch_.Reset();
  entries_.OnServiceDown();
  runner_.OnServiceDown(Unreachable(detail));
  EmitStatus(StoreEvent::Kind::kDown, detail);
}

void VersionedStore::OnRecordChanged(const KeyName& name, Snapshot now) {
  if (name.ns == GraceRecordName().ns) return grace_.OnRecordChanged(name, now);
  KeyEntry* const found = entries_.Find(name);
  if (found == nullptr || !found->watched) return;
  runner_.Learn(*found, now);
  // It may be a delayed batch's turn now.
  found->idle() ? entries_.KeepOrForget(*found) : runner_.Run(*found);
}

// With a watch, the release finds the waiter in the known state, and does not conflict first.
void VersionedStore::OnRecordWanted(const KeyName& name) {
  KeyEntry* const found = entries_.Find(name);
  if (found != nullptr && found->idle() && !found->granted.empty()) runner_.WatchRecord(*found);
}

void VersionedStore::OnNewsMissed() { watch_.CatchUp(); }

void VersionedStore::OnAudience(bool listening) {
  runner_.set_watched_elsewhere(listening);
  StoreEvent event;
  event.kind = StoreEvent::Kind::kAudience;
  event.watched = listening;
  notifier_.Emit(std::move(event));
}

void VersionedStore::EmitStatus(StoreEvent::Kind kind, const std::string& detail) {
  StoreEvent event;
  event.kind = kind;
  event.detail = detail;
  event.window = limits::kStoreWindow;
  notifier_.Emit(std::move(event));
}

void VersionedStore::ArmTimer() {
  if (timer_ == nullptr) return;
  const BootTime now = clock_->Now();
  BootTime next = up_ && needs_heartbeats() ? next_heartbeat_ : BootTime::Infinite();
  next = std::min({next, watch_.next_refresh(), entries_.next_alarm(), runner_.next_timer()});
  if (grace_.needs_timer())
    next = std::min(next, grace_.until() > now ? grace_.until() : now + kLongestTimer);
  if (!next.is_infinite()) timer_->Set(std::min(next - now, kLongestTimer));
}

void VersionedStore::OnTimer() {
  const BootTime now = clock_->Now();
  for (size_t i = 0; i < kAlarmsPerIteration; ++i) {
    KeyEntry* const due = entries_.PopDue(now);
    if (due == nullptr) break;
    KeyEntry& entry = *due;
    if (!entry.idle()) continue;
    if (entry.cached || !up_) {
      entries_.Forget(entry);
      continue;
    }
    const bool is_held = entry.state.record.has_value() && table::DueOf(*entry.state.record) > now;
    if (is_held && !entry.granted.empty() && !entry.watched) {
      runner_.WatchRecord(entry);
      entries_.KeepOrForget(entry);
      continue;
    }
    entry.waiting.push_back({{.id = 0, .op = InspectOp{entry.name}}, false});
    runner_.Run(entry);
  }
  runner_.OnTimer();
  grace_.OnTimer();
  ExchangeHeartbeats(now);
  watch_.KeepListening(now);
  service_->Flush();
  ArmTimer();
}

void VersionedStore::NoteAttempt(const AcquireOp& op) {
  const operation::Attempt* const attempt = op.attempt();
  if (const KeyEntry* entry = op.mode == Mode::kPermit ? entries_.Find(op.hold.name) : nullptr) {
    tried_beside_waiters_ |= !entry->state.line.empty();
  }
  if (attempt == nullptr || attempt->place.daemon.empty()) return;
  queued_for_.insert(op.hold.name);
  if (!heartbeats_.own().empty()) return;
  heartbeats_.SetOwn(attempt->place.daemon);
  next_heartbeat_ = BootTime();
}

void VersionedStore::ExchangeHeartbeats(BootTime now) {
  if (!up_ || now < next_heartbeat_) return;
  next_heartbeat_ = now + kHeartbeatInterval;
  absl::erase_if(queued_for_, [&](const KeyName& name) {
    const KeyEntry* const entry = entries_.Find(name);
    const auto is_own = [&](const auto& waiter) {
      return waiter.place.daemon == heartbeats_.own();
    };
    return entry == nullptr || (entry->idle() && std::ranges::none_of(entry->state.line, is_own));
  });
  if (!needs_heartbeats() || std::exchange(reading_heartbeats_, true)) return;
  tried_beside_waiters_ = false;
  if (!heartbeats_.own().empty()) service_->Beat(heartbeats_.own());
  service_->ReadBeats([this](const std::vector<std::pair<std::string, int64_t>>& heartbeats) {
    reading_heartbeats_ = false;
    if (!heartbeats.empty()) heartbeats_.Note(heartbeats, clock_->Now());
  });
}

}  // namespace
}  // namespace versioned

std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, uv_loop_t* loop) {
  return MakeVersionedStore(std::move(options), UvAlarms(loop));
}

std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm) {
  return std::make_unique<versioned::VersionedStore>(std::move(options), std::move(make_alarm));
}

}  // namespace holdfast
