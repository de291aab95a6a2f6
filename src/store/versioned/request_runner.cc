// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/request_runner.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/reconnector.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/change_description.h"
#include "src/store/versioned/news_codec.h"
#include "src/store/versioned/request_queue.h"
#include "src/store/versioned/wakeups.h"

namespace holdfast::versioned {
namespace {

// Each conflict means that another daemon has written, so the key still makes progress.
constexpr int kMaxTries = 1'000;
// Every change rewrites the whole record, and ZooKeeper keeps its last 500 transactions on the
// heap.
constexpr size_t kMaxBytesForNewHold = size_t{256} << 10;

// A write is slow if fewer than this many fit in a lease. Its duration is remembered for that many
// write times.
constexpr int kWritesPerLease = 15;

// The end of a pin is not announced, so waiters poll.
constexpr absl::Duration kFirstPinnedRetry = absl::Milliseconds(10);
constexpr absl::Duration kLongestPinnedRetry = absl::Milliseconds(250);

// A claim takes a notification, a read and a write, and may need a pause first.
constexpr int kWritesPerClaim = 8;
// A key counts as busy once its entry has had this many versions.
constexpr uint64_t kVersionsOfBusyKey = 16;
// How long a free permit is left to the daemons whose turn it is.
constexpr absl::Duration kWakeOutOfTurnAfter = absl::Milliseconds(250);
// The daemons in front may leave the queue all at once.
constexpr absl::Duration kLongestDeferral = absl::Milliseconds(100);

size_t HoldCount(const KeyState& state) {
  return state.record.has_value() ? state.record->holds.size() : 0;
}

bool NeedsWrite(const KeyEntry& entry) {
  const bool leftover = entry.result.state.empty() && entry.version.exists();
  return !entry.wrong_type &&
         (entry.result.new_tokens || leftover || !(entry.result.state == entry.state));
}

}  // namespace

RequestRunner::RequestRunner(RecordService* service, KeyEntries* entries, Heartbeats* heartbeats,
                             Notifier* notifier, const Clock* clock, const WallClock* wall_clock,
                             uint64_t first_tag)
    : service_(service),
      entries_(*entries),
      heartbeats_(*heartbeats),
      notifier_(*notifier),
      clock_(clock),
      wall_clock_(wall_clock),
      new_tag_([last = first_tag]() mutable { return last == UINT64_MAX ? last = 1 : ++last; }),
      random_(first_tag),
      pause_requests_(service, [this](const KeyName& name, absl::Duration length) {
        OnPauseRequest(name, length);
      }) {}

CodecTime RequestRunner::CodecNow() const {
  return {clock_->Now(), wall_clock_ != nullptr ? wall_clock_->UnixMillis() : 0};
}

void RequestRunner::Run(KeyEntry& entry) {
  // A renewal does not wait for a read. Its write confirms the state just as well.
  if (entry.read != 0 && CanAddRenewal(entry)) {
    entry.read = 0;
    ReturnToWaiting(entry);
  }
  if (!entry.running.empty() || entry.waiting.empty()) return;
  FillBatch(entry);
  entry.pinned = false;
  Try(entry, /*fresh=*/false);
}

bool RequestRunner::IsWatched(const KeyName& name) const {
  return (watched_elsewhere_ && service_->MayBeWatched(name)) || IsWatchedHere(name);
}

bool RequestRunner::IsWatchedHere(const KeyName& name) const {
  return std::ranges::any_of(watches_, [&](const WatchOp& watch) { return watch.Covers(name); });
}

void RequestRunner::Apply(KeyEntry& entry, BootTime now) {
  // A daemon sends heartbeats only while it has waiters, so its queue entry can arrive first.
  const auto is_alive = [&](const table::QueueEntry& waiter) {
    return heartbeats_.IsAlive(waiter.place.daemon, now) || now - waiter.since < kHeartbeatTimeout;
  };
  const BatchContext context{.now = now,
                             .moments = entry.moments,
                             .watched = IsWatched(entry.name),
                             .wrong_type = entry.wrong_type,
                             .grace_until = grace_until_,
                             .pinned_for = entry.pinned ? entry.pinned_retry : absl::ZeroDuration(),
                             .is_alive = is_alive,
                             .reads_heartbeats = heartbeats_.IsReading(now),
                             .daemon = heartbeats_.own(),
                             .roster = roster_};
  entry.based_on = entry.version;
  entry.result = ApplyBatch(entry.name, entry.state, entry.running, context);
  if (DefersQueueing(entry, now)) {
    std::erase_if(entry.result.state.line, [&](const table::QueueEntry& waiter) {
      return std::ranges::count(entry.state.line, waiter.place, &table::QueueEntry::place) == 0;
    });
  }
  AskForClaimTime(entry);
  // Another daemon may have served the same request.
  if (now + entry.pause_to_write * 3 / 4 < entry.state.paused_until) entry.pause_to_write = {};
  entry.result_pauses = entry.pause_to_write > absl::ZeroDuration();
  if (entry.result_pauses) entry.result.state.paused_until = now + entry.pause_to_write;
}

void RequestRunner::AskForClaimTime(KeyEntry& entry) const {
  const absl::Duration needed = std::min(kWritesPerClaim * write_time_, kLongestClaimTime);
  // One slow write to a quiet key says little about the distance.
  const bool is_busy =
      entry.contention.conflicts() > 1 || entry.versions_seen >= kVersionsOfBusyKey;
  if (needed < 2 * limits::kClaimTime || !is_busy) return;
  for (const table::QueueEntry& waiter : entry.result.state.line) {
    if (waiter.place.daemon != heartbeats_.own()) continue;
    entry.result.state.claim_times.try_emplace(waiter.place.daemon, needed);
    return;
  }
}

void RequestRunner::Try(KeyEntry& entry, bool fresh) {
  Apply(entry, clock_->Now());
  // Requests that have arrived meanwhile share a write that has to be made anyway.
  if (fresh && !entry.waiting.empty() && NeedsWrite(entry)) {
    ReturnToWaiting(entry);
    FillBatch(entry);
    Apply(entry, clock_->Now());
    fresh = NeedsWrite(entry);  // the state was read before they arrived
  }
  if (NeedsWrite(entry)) return WriteOrDelay(entry, fresh);
  if (entry.result.news.empty()) return Confirm(entry, fresh);
  service_->Publish(EncodeNews(std::exchange(entry.result.news, {})),
                    [this, &entry, fresh](const Reply& reply) {
                      if (reply.kind == Reply::Kind::kFailed) return Refuse(entry, reply.failure);
                      // The events are published, so a retry of the batch must not repeat them.
                      std::erase_if(entry.running, [](const QueuedRequest& queued) {
                        return std::holds_alternative<TellOp>(queued.request.op);
                      });
                      Confirm(entry, fresh || entry.running.empty());
                    });
}

bool RequestRunner::DefersQueueing(const KeyEntry& entry, BootTime now) const {
  const absl::Duration span = kWritesPerLease * write_time_;
  if (write_time_ < kSlowResponse || now - written_at_ > span) return false;
  const auto has_short_lease = [&](const QueuedRequest& queued) {
    const auto* acquire = std::get_if<AcquireOp>(&queued.request.op);
    return acquire != nullptr && acquire->lease < span;
  };
  return HoldCount(entry.state) > 0 && entry.result.state.record == entry.state.record &&
         std::ranges::any_of(entry.running, has_short_lease);
}

void RequestRunner::Confirm(KeyEntry& entry, bool fresh) {
  fresh ? Deliver(entry) : Read(entry, /*confirms=*/true);
}

void RequestRunner::Read(KeyEntry& entry, bool confirms) {
  entry.read = ++reads_;
  service_->Read(entry.name,
                 [this, name = entry.name, read = entry.read, confirms](const Reply& reply) {
                   KeyEntry* const found = entries_.Find(name);
                   if (found == nullptr || found->read != read) return;
                   found->read = 0;
                   if (reply.kind == Reply::Kind::kFailed) return Refuse(*found, reply.failure);
                   if (confirms && reply.now.version == found->based_on) return Deliver(*found);
                   Learn(*found, reply.now);
                   Try(*found, /*fresh=*/true);
                 });
}

void RequestRunner::WriteOrDelay(KeyEntry& entry, bool fresh) {
  const BootTime now = clock_->Now();
  const Contention::Write write{.requests = entry.running,
                                .before = entry.state,
                                .result = entry.result,
                                .daemon = heartbeats_.own(),
                                .is_fresh = fresh,
                                .is_busy_key = entry.versions_seen >= kVersionsOfBusyKey,
                                .round_trip = write_time_,
                                .lease_lag = entry.lease_lag};
  const Contention::Delay delay = entry.contention.DelayOf(write, now, random_());
  if (delay.read_first) return Read(entry, /*confirms=*/false);
  if (delay.until > now || (fresh && (!entry.state.empty() || entry.contention.conflicts() > 1))) {
    notifier_.Emit(
        {StoreEvent::Kind::kContended, entry.name, std::max(delay.until, now) - now, ""});
  }
  if (delay.until > now) {
    timers_.insert({delay.until, entry.name});
    return ReturnToWaiting(entry);
  }
  if (const auto length = entry.contention.NoteWrite(write, now)) {
    pause_requests_.Ask(entry.name, *length);
  }
  Write(entry);
}

void RequestRunner::OnPauseRequest(const KeyName& name, absl::Duration length) {
  KeyEntry& entry = entries_.FindOrAdd(name);
  entry.pause_to_write = std::max(entry.pause_to_write, length);
  entry.waiting.push_back({{.id = 0, .op = InspectOp{name}}});
  Run(entry);
}

void RequestRunner::OnTimer() {
  const BootTime now = clock_->Now();
  while (next_timer() <= now) {
    KeyEntry* const entry = entries_.Find(timers_.begin()->second);
    timers_.erase(timers_.begin());
    if (entry == nullptr) continue;
    if (entry->wake_at <= now) {
      entry->wake_at = BootTime::Infinite();
      if (entry->subscribed) notifier_.Wake(entry->name, "");
    }
    Run(*entry);
  }
}

void RequestRunner::OnServiceDown(const StoreFailure& failure) {
  for (const auto& [at, name] : std::exchange(timers_, {})) {
    KeyEntry* const entry = entries_.Find(name);
    if (entry == nullptr) continue;
    entry->wake_at = BootTime::Infinite();
    if (entry->running.empty() && !entry->waiting.empty()) Refuse(*entry, failure);
  }
}

void RequestRunner::Write(KeyEntry& entry) {
  const BootTime now = clock_->Now();
  Change change{.name = entry.name, .expected = entry.version, .value = "", .keep = {}};
  entry.result_moments = entry.moments;
  // A key that was acquired and released in one batch is still written, because its token needs the
  // revision of a write.
  if (!entry.result.state.empty() || entry.result.new_tokens ||
      now < entry.result.state.paused_until) {
    change.value = EncodeState(entry.result.state, CodecNow(), entry.result_moments, new_tag_);
    change.keep = KeepFor(entry.result.state, now);
  }
  const bool adds_holds = HoldCount(entry.result.state) > HoldCount(entry.state);
  if (change.value.size() > (adds_holds ? kMaxBytesForNewHold : kMaxStateBytes)) {
    if (entry.running.size() == 1) {
      return Refuse(
          entry, {.kind = StoreFailureKind::kLimit,
                  .maybe_applied = false,
                  .message = "the key's holds, notes and waiters exceed the maximum record size"});
    }
    entry.one_by_one = true;
    ReturnToWaiting(entry);
    return Run(entry);
  }
  if (!entry.result.news.empty()) change.news = EncodeNews(entry.result.news);
  DescribeChange(entry, now, /*in_grace=*/now < grace_until_, change);
  service_->Commit(std::move(change), [this, &entry, now](const Reply& reply) {
    written_at_ = clock_->Now();
    write_time_ = reply.kind == Reply::Kind::kFailed ? absl::ZeroDuration() : written_at_ - now;
    OnWritten(entry, reply);
  });
}

void RequestRunner::OnWritten(KeyEntry& entry, const Reply& reply) {
  if (reply.kind == Reply::Kind::kFailed) return Refuse(entry, reply.failure);
  if (reply.kind == Reply::Kind::kConflict) return OnConflict(entry, reply.now);
  if (reply.kind == Reply::Kind::kPinned) return OnPinned(entry);
  if (entry.result.new_tokens) entry.pinned_retry = {};
  if (entry.result_pauses) entry.pause_to_write = {};
  pause_requests_.NoteWrite(entry.name, entry.contention.conflicts() > 0, written_at_);
  ++entry.versions_seen;
  const int64_t revision = reply.now.version.revision;
  revision_ = std::max(revision_, revision);
  SetTokens(entry.result.state, revision);
  for (StoreReply& response : entry.result.replies) SetTokens(response, revision);
  if (reply.now.as_of == 0 || reply.now.as_of >= entry.as_of) {
    entry.version = reply.now.version;
    entry.as_of = reply.now.as_of;
    entry.state = entry.result.state;
    entry.moments = std::move(entry.result_moments);
  }
  Deliver(entry);
}

void RequestRunner::OnPinned(KeyEntry& entry) {
  if (std::exchange(entry.pinned, true)) {
    return Refuse(entry, {.kind = StoreFailureKind::kRefused,
                          .maybe_applied = false,
                          .message = "a transaction of the key's previous owner is still open"});
  }
  entry.pinned_retry = std::clamp(2 * entry.pinned_retry, kFirstPinnedRetry, kLongestPinnedRetry);
  Try(entry, /*fresh=*/true);
}

void RequestRunner::OnConflict(KeyEntry& entry, const Snapshot& now) {
  Learn(entry, now);
  entry.contention.NoteConflict(clock_->Now());
  if (entry.contention.conflicts() == kMaxTries) {
    return Refuse(entry, {.kind = StoreFailureKind::kRefused,
                          .maybe_applied = false,
                          .message = "too many conflicting writes to the key"});
  }
  Try(entry, /*fresh=*/true);
}

void RequestRunner::Learn(KeyEntry& entry, const Snapshot& now) {
  if (now.version == entry.version && (now.version.exists() || entry.state.empty())) return;
  if (now.as_of != 0 && now.as_of < entry.as_of) return;
  revision_ = std::max(revision_, now.version.revision);
  const KeyState before = std::exchange(entry.state, {});
  auto state = DecodeState(now, CodecNow(), entry.moments);
  entry.wrong_type = !state.has_value();
  if (state.has_value()) entry.state = *std::move(state);
  entry.version = now.version;
  entry.as_of = now.as_of;
  ++entry.versions_seen;
  // Starts the heartbeat timeout of each waiter's daemon.
  for (const auto& waiter : entry.state.line)
    heartbeats_.IsAlive(waiter.place.daemon, clock_->Now());
  NotifyOfChange(entry, before);
}

void RequestRunner::WakeInTurn(KeyEntry& entry, const KeyState& before) {
  const BootTime now = clock_->Now();
  const KeyState& after = entry.state;
  const std::vector<SharedText> later = LaterDaemons(after);
  const auto own = std::find(later.begin(), later.end(), heartbeats_.own());
  // Each daemon in front needs a claim and a release.
  const int64_t in_front = own != later.end() && entry.granted.empty() ? own - later.begin() : 0;
  service_->DeferChanges(entry.name, std::min(2 * in_front * write_time_, kLongestDeferral));

  const bool has_room =
      after.record.has_value() && table::HasRoom(*after.record, after.record->mode);
  const bool owed = has_room && !entry.wake_at.is_infinite();
  const bool wakes = owed || ShouldWakeWaiters(before, after, now);
  if (wakes && has_room && own != later.end()) {
    entry.wake_at = std::min(entry.wake_at, now + kWakeOutOfTurnAfter);
    timers_.insert({entry.wake_at, entry.name});
    return;
  }
  entry.wake_at = BootTime::Infinite();
  const bool kept = after.record.has_value() && after.record->holds.empty();
  if (wakes) notifier_.Wake(entry.name, kept ? after.record->reserved : "");
}

void RequestRunner::NotifyOfChange(KeyEntry& entry, const KeyState& before) {
  const KeyState& after = entry.state;
  if (entry.subscribed) WakeInTurn(entry, before);
  // The running batch may itself have ended the holds.
  if (!entry.running.empty()) return;
  for (const SharedText& hold_id : entry.granted) {
    const table::HoldRecord* const was = before.FindHold(hold_id);
    const table::HoldRecord* const is = after.FindHold(hold_id);
    if (was == nullptr || (is != nullptr && is->max_hold_end >= was->max_hold_end)) continue;
    StoreEvent event;
    event.kind = StoreEvent::Kind::kForced;
    event.name = entry.name;
    event.hold_id = hold_id;
    notifier_.Emit(std::move(event));
  }
}

void RequestRunner::Deliver(KeyEntry& entry) {
  for (StoreReply& reply : entry.result.replies) {
    auto* const report = std::get_if<KeyReport>(&reply.result);
    if (report != nullptr)
      report->pinned = std::ranges::any_of(entry.running, &QueuedRequest::pinned);
  }
  entry.running.clear();
  NoteGranted(entry);
  entry.lease_lag = entry.granted.empty()
                        ? absl::ZeroDuration()
                        : std::max(entry.lease_lag, entry.contention.DelayedFor(clock_->Now()));
  entry.contention = {};
  const BatchResult result = std::exchange(entry.result, {});
  for (const StoreReply& reply : result.replies) notifier_.Respond(reply.id, reply.result);
  for (const auto& freed : result.freed) {
    if (entry.subscribed) notifier_.Wake(freed.name, freed.daemon);
  }
  if (entry.waiting.empty()) {
    entry.one_by_one = false;
    return entries_.KeepOrForget(entry);
  }
  Run(entry);
}

void RequestRunner::NoteGranted(KeyEntry& entry) {
  for (const StoreReply& reply : entry.result.replies) {
    const auto* granted = std::get_if<Granted>(&reply.result);
    if (granted == nullptr) continue;
    const auto& ids = entry.granted;
    if (std::find(ids.begin(), ids.end(), granted->hold_id) == ids.end()) {
      entry.granted.push_back(granted->hold_id);
    }
  }
  std::erase_if(entry.granted, [&](const SharedText& hold_id) {
    return entry.state.FindHold(hold_id) == nullptr;
  });
}

void RequestRunner::WatchRecord(KeyEntry& entry) {
  if (entry.watched) return;
  entry.watched = true;
  service_->Watch(entry.name, [this, name = entry.name](const Reply& reply) {
    KeyEntry* const found = entries_.Find(name);
    if (found == nullptr) return;
    if (reply.kind == Reply::Kind::kFailed) {
      found->watched = false;
    } else {
      Learn(*found, reply.now);
    }
  });
}

void RequestRunner::Refuse(KeyEntry& entry, const StoreFailure& failure) {
  std::vector<QueuedRequest> refused = std::exchange(entry.running, {});
  entry.result = {};
  entry.contention = {};
  entry.pause_to_write = {};
  // The waiting requests would fail too.
  if (failure.kind == StoreFailureKind::kUnreachable) {
    std::move(entry.waiting.begin(), entry.waiting.end(), std::back_inserter(refused));
    entry.waiting.clear();
  }
  for (const QueuedRequest& queued : refused) {
    if (queued.request.id != 0 && HasAnswer(queued.request))
      notifier_.Respond(queued.request.id, failure);
  }
  if (entry.waiting.empty()) return entries_.KeepOrForget(entry);
  Run(entry);
}

}  // namespace holdfast::versioned
