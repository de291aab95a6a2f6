// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/request_runner.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/container/btree_map.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/reconnector.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/batch_tokens.h"
#include "src/store/versioned/news_codec.h"

namespace holdfast::versioned {
namespace {

constexpr size_t kMaxBatchSize = 64;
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

// Whether the request comes from a daemon whose client relies on the hold.
bool Confirms(const QueuedRequest& queued, const SharedText& hold_id) {
  const auto* renew = std::get_if<RenewOp>(&queued.request.op);
  const auto* acquire = std::get_if<AcquireOp>(&queued.request.op);
  return renew != nullptr
             ? renew->hold.hold_id == hold_id
             : acquire != nullptr && acquire->passes_grace() && acquire->hold.hold_id == hold_id;
}

const table::HoldRecord* FindHold(const KeyState& state, const SharedText& hold_id) {
  if (!state.record.has_value()) return nullptr;
  for (const table::HoldRecord& hold : state.record->holds) {
    if (hold.hold_id == hold_id) return &hold;
  }
  return nullptr;
}

bool IsRenewal(const QueuedRequest& queued) {
  return std::holds_alternative<RenewOp>(queued.request.op);
}

// A renewal leaves itself time for a conflict, after which it has none. Any other write to a key
// that this daemon goes on holding can have a renewal behind it.
BootTime RenewalDue(const KeyEntry& entry, BootTime now) {
  BootTime due = BootTime::Infinite();
  for (const QueuedRequest& queued : entry.running) {
    const auto* renew = std::get_if<RenewOp>(&queued.request.op);
    if (renew != nullptr) due = std::min(due, entry.tries > 0 ? now : now + renew->lease / 6);
  }
  const auto is_kept = [&](const SharedText& id) {
    return FindHold(entry.result.state, id) != nullptr;
  };
  return due.is_infinite() && std::ranges::any_of(entry.granted, is_kept) ? now : due;
}

bool CanAddRenewal(const KeyEntry& entry) {
  return !entry.one_by_one && entry.running.size() + entry.waiting.size() < kTokensPerWrite &&
         std::ranges::any_of(entry.waiting, IsRenewal) &&
         std::ranges::none_of(entry.running, IsRenewal);
}

void ReturnToWaiting(KeyEntry& entry) {
  for (; !entry.running.empty(); entry.running.pop_back()) {
    entry.waiting.push_front(std::move(entry.running.back()));
  }
}

// Sorted by token.
std::vector<Owner> OwnersOf(const KeyState& state, BootTime now,
                            absl::Span<const QueuedRequest> confirming = {}) {
  if (!state.record.has_value()) return {};
  const bool permits = RulesOf(state.record->mode).limited;
  absl::btree_map<int64_t, Owner> by_token;
  for (const table::HoldRecord& hold : state.record->holds) {
    const int64_t token = permits ? hold.number : state.record->token;
    Owner& owner = by_token[token];
    owner.token = token;
    owner.lease = std::max(owner.lease, hold.deadline - now);
    owner.confirmed |= std::ranges::any_of(
        confirming, [&](const QueuedRequest& queued) { return Confirms(queued, hold.hold_id); });
  }
  std::vector<Owner> owners;
  for (const auto& [token, owner] : by_token) owners.push_back(owner);
  return owners;
}

size_t HoldCount(const KeyState& state) {
  return state.record.has_value() ? state.record->holds.size() : 0;
}

// Whether a new owner could join the current holders.
bool CanBeJoined(const KeyState& state, BootTime now) {
  return state.record.has_value() && !state.record->holds.empty() &&
         table::HasRoom(*state.record, state.record->mode) && state.record->writer_until <= now;
}

// Whether an entry has left the wait queue, so that it may be another waiter's turn.
bool HasAdvanced(const table::KeyLines::Line& before, const table::KeyLines::Line& after) {
  const auto place = &table::QueueEntry::place;
  return std::ranges::mismatch(before, after, {}, place, place).in1 != before.end();
}

// Whether a waiter may get the key now, and could not before.
bool ShouldWakeWaiters(const KeyState& before, const KeyState& after, BootTime now) {
  if (!after.record.has_value()) return true;
  const bool has_room = table::HasRoom(*after.record, after.record->mode);
  if (has_room && HasAdvanced(before.line, after.line)) return true;
  if (after.record->holds.empty()) return !after.record->reserved.empty();
  return CanBeJoined(after, now) &&
         (!CanBeJoined(before, now) || before.record->holds.size() != after.record->holds.size());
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
      new_tag_([last = first_tag]() mutable { return last == UINT64_MAX ? last = 1 : ++last; }) {}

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
  int64_t tokens = 0;
  bool has_token = false;  // one is counted for the attempts since the last other request
  while (!entry.waiting.empty()) {
    QueuedRequest& next = entry.waiting.front();
    // An acquire that follows a release must be in the same batch, so the release counts for it.
    const bool follows = !entry.running.empty() && entry.running.back().followed;
    const auto* const acquire = std::get_if<AcquireOp>(&next.request.op);
    const bool may_begin = acquire != nullptr && acquire->is<operation::Acquire>();
    // Of several mutexes or readers in a row, at most one begins an ownership.
    const bool needs_token =
        next.followed || (may_begin && !follows && (acquire->mode == Mode::kPermit || !has_token));
    if (!follows && entry.running.size() >= kMaxBatchSize) break;
    if (needs_token && tokens++ == kTokensPerWrite) break;
    has_token = may_begin || (has_token && acquire != nullptr && acquire->attempt() != nullptr);
    entry.running.push_back(std::move(next));
    entry.waiting.pop_front();
    if (entry.one_by_one) break;
  }
  if (entry.one_by_one) entry.running.back().followed = false;
  entry.tries = 0;
  entry.pinned = false;
  Try(entry, /*fresh=*/false);
}

bool RequestRunner::IsWatched(const KeyName& name) const {
  return (watched_elsewhere_ && service_->MayBeWatched(name)) || IsWatchedHere(name);
}

bool RequestRunner::IsWatchedHere(const KeyName& name) const {
  return std::ranges::any_of(watches_, [&](const WatchOp& watch) { return watch.Covers(name); });
}

void RequestRunner::Try(KeyEntry& entry, bool fresh) {
  const BootTime now = clock_->Now();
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
                             .is_alive = is_alive};
  entry.based_on = entry.version;
  entry.result = ApplyBatch(entry.name, entry.state, entry.running, context);
  if (DefersQueueing(entry, now)) {
    std::erase_if(entry.result.state.line, [&](const table::QueueEntry& waiter) {
      return std::ranges::count(entry.state.line, waiter.place, &table::QueueEntry::place) == 0;
    });
  }
  const bool leftover = entry.result.state.empty() && entry.version.exists();
  const bool changed = entry.result.new_tokens || leftover || !(entry.result.state == entry.state);
  if (changed && !entry.wrong_type) return Write(entry);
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
  if (fresh) return Deliver(entry);
  entry.read = ++reads_;
  service_->Read(entry.name, [this, name = entry.name, read = entry.read](const Reply& reply) {
    KeyEntry* const found = entries_.Find(name);
    if (found == nullptr || found->read != read) return;
    found->read = 0;
    OnRead(*found, reply);
  });
}

void RequestRunner::Write(KeyEntry& entry) {
  const BootTime now = clock_->Now();
  Change change{.name = entry.name, .expected = entry.version, .value = "", .keep = {}};
  change.due = RenewalDue(entry, now);
  entry.result_moments = entry.moments;
  // A key that was acquired and released in one batch is still written, because its token needs the
  // revision of a write.
  if (!entry.result.state.empty() || entry.result.new_tokens) {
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
  change.owners = now < grace_until_ ? OwnersOf(entry.result.state, now, entry.running)
                                     : OwnersOf(entry.result.state, now);
  // A reclaimed hold is a new owner with an old token.
  change.new_owner =
      entry.result.new_tokens || !std::ranges::includes(OwnersOf(entry.state, now), change.owners,
                                                        {}, &Owner::token, &Owner::token);
  service_->Commit(std::move(change), [this, &entry, now](const Reply& reply) {
    written_at_ = clock_->Now();
    write_time_ = reply.kind == Reply::Kind::kFailed ? absl::ZeroDuration() : written_at_ - now;
    OnWritten(entry, reply);
  });
}

void RequestRunner::OnWritten(KeyEntry& entry, const Reply& reply) {
  if (reply.kind == Reply::Kind::kFailed) return Refuse(entry, reply.failure);
  if (reply.kind == Reply::Kind::kConflict) return OnOutdated(entry, reply.now);
  if (reply.kind == Reply::Kind::kPinned) return OnPinned(entry);
  if (entry.result.new_tokens) entry.pinned_retry = {};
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

void RequestRunner::OnRead(KeyEntry& entry, const Reply& reply) {
  if (reply.kind == Reply::Kind::kFailed) return Refuse(entry, reply.failure);
  if (reply.now.version == entry.based_on) return Deliver(entry);
  OnOutdated(entry, reply.now);
}

void RequestRunner::OnOutdated(KeyEntry& entry, const Snapshot& now) {
  Learn(entry, now);
  if (CanAddRenewal(entry)) {
    ReturnToWaiting(entry);
    return Run(entry);
  }
  if (++entry.tries == kMaxTries) {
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
  // Starts the heartbeat timeout of each waiter's daemon.
  for (const auto& waiter : entry.state.line)
    heartbeats_.IsAlive(waiter.place.daemon, clock_->Now());
  NotifyOfChange(entry, before);
}

void RequestRunner::NotifyOfChange(const KeyEntry& entry, const KeyState& before) {
  const KeyState& after = entry.state;
  if (entry.subscribed && ShouldWakeWaiters(before, after, clock_->Now())) {
    const bool kept = after.record.has_value() && after.record->holds.empty();
    notifier_.Wake(entry.name, kept ? after.record->reserved : "");
  }
  // The running batch may itself have ended the holds.
  if (!entry.running.empty()) return;
  for (const SharedText& hold_id : entry.granted) {
    const table::HoldRecord* const was = FindHold(before, hold_id);
    const table::HoldRecord* const is = FindHold(after, hold_id);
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
    return FindHold(entry.state, hold_id) == nullptr;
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
