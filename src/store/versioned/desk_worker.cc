// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/desk_worker.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/container/btree_map.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/reconnector.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/news_codec.h"
#include "src/store/versioned/step_tokens.h"

namespace holdfast::versioned {
namespace {

constexpr size_t kMaxAtWork = 64;
// Each time somebody else has written, so the key is in motion all the while.
constexpr int kMaxTries = 1'000;
// Every change rewrites the whole record, and ZooKeeper keeps its last 500 transactions on the
// heap.
constexpr size_t kMaxBytesForNewHold = size_t{256} << 10;

// A write is slow if a lease lasts for fewer of them. It counts for as many of them, too.
constexpr int kWritesPerLease = 15;

// The end of a pin is not announced, so waiters poll.
constexpr absl::Duration kFirstPinnedRetry = absl::Milliseconds(10);
constexpr absl::Duration kLongestPinnedRetry = absl::Milliseconds(250);

// Whether the request comes from a daemon whose client relies on the hold.
bool Confirms(const Asked& asked, const SharedText& hold_id) {
  const auto* renew = std::get_if<RenewOp>(&asked.request.op);
  const auto* acquire = std::get_if<AcquireOp>(&asked.request.op);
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

bool IsRenewal(const Asked& asked) { return std::holds_alternative<RenewOp>(asked.request.op); }

// A renewal leaves itself time for a conflict, after which it has none. Any other write to a key
// that this daemon goes on holding can have a renewal behind it.
BootTime RenewalDue(const Desk& desk, BootTime now) {
  BootTime due = BootTime::Infinite();
  for (const Asked& asked : desk.at_work) {
    const auto* renew = std::get_if<RenewOp>(&asked.request.op);
    if (renew != nullptr) due = std::min(due, desk.tries > 0 ? now : now + renew->lease / 6);
  }
  const auto is_kept = [&](const SharedText& id) {
    return FindHold(desk.step.state, id) != nullptr;
  };
  return due.is_infinite() && std::ranges::any_of(desk.granted, is_kept) ? now : due;
}

bool CanTakeRenewalAlong(const Desk& desk) {
  return !desk.one_by_one && desk.at_work.size() + desk.waiting.size() < kTokensPerWrite &&
         std::ranges::any_of(desk.waiting, IsRenewal) &&
         std::ranges::none_of(desk.at_work, IsRenewal);
}

void ReturnToWaiting(Desk& desk) {
  for (; !desk.at_work.empty(); desk.at_work.pop_back()) {
    desk.waiting.push_front(std::move(desk.at_work.back()));
  }
}

// Sorted by token.
std::vector<Owner> OwnersOf(const KeyState& state, BootTime now,
                            absl::Span<const Asked> confirming = {}) {
  if (!state.record.has_value()) return {};
  const bool permits = RulesOf(state.record->mode).limited;
  absl::btree_map<int64_t, Owner> by_token;
  for (const table::HoldRecord& hold : state.record->holds) {
    const int64_t token = permits ? hold.number : state.record->token;
    Owner& owner = by_token[token];
    owner.token = token;
    owner.lease = std::max(owner.lease, hold.deadline - now);
    owner.confirmed |= std::ranges::any_of(
        confirming, [&](const Asked& asked) { return Confirms(asked, hold.hold_id); });
  }
  std::vector<Owner> owners;
  for (const auto& [token, owner] : by_token) owners.push_back(owner);
  return owners;
}

size_t HoldCount(const KeyState& state) {
  return state.record.has_value() ? state.record->holds.size() : 0;
}

// Whether somebody who does not hold the key could get it beside those who do.
bool CanBeJoined(const KeyState& state, BootTime now) {
  return state.record.has_value() && !state.record->holds.empty() &&
         table::HasRoom(*state.record, state.record->mode) && state.record->writer_until <= now;
}

// Whether an entry has left the wait queue, so that it may be another waiter's turn.
bool HasAdvanced(const table::KeyLines::Line& before, const table::KeyLines::Line& after) {
  const auto place = &table::Standing::place;
  return std::ranges::mismatch(before, after, {}, place, place).in1 != before.end();
}

// Whether somebody who waits may get the key now, and could not before.
bool IsWorthATry(const KeyState& before, const KeyState& after, BootTime now) {
  if (!after.record.has_value()) return true;
  const bool has_room = table::HasRoom(*after.record, after.record->mode);
  if (has_room && HasAdvanced(before.line, after.line)) return true;
  if (after.record->holds.empty()) return !after.record->reserved.empty();
  return CanBeJoined(after, now) &&
         (!CanBeJoined(before, now) || before.record->holds.size() != after.record->holds.size());
}

}  // namespace

DeskWorker::DeskWorker(RecordService* service, Desks* desks, DaemonSigns* signs, Outlet* outlet,
                       const Clock* clock, const WallClock* wall_clock, uint64_t first_tag)
    : service_(service),
      desks_(*desks),
      signs_(*signs),
      outlet_(*outlet),
      clock_(clock),
      wall_clock_(wall_clock),
      new_tag_([last = first_tag]() mutable { return last == UINT64_MAX ? last = 1 : ++last; }) {}

CodecTime DeskWorker::CodecNow() const {
  return {clock_->Now(), wall_clock_ != nullptr ? wall_clock_->UnixMillis() : 0};
}

void DeskWorker::Work(Desk& desk) {
  // A renewal does not wait for a read. Its write confirms the state just as well.
  if (desk.read != 0 && CanTakeRenewalAlong(desk)) {
    desk.read = 0;
    ReturnToWaiting(desk);
  }
  if (!desk.at_work.empty() || desk.waiting.empty()) return;
  int64_t takes = 0;
  while (!desk.waiting.empty() && desk.at_work.size() < kMaxAtWork) {
    Asked& next = desk.waiting.front();
    // One that follows a release is in the same step with it.
    const bool may_take = next.followed || std::holds_alternative<AcquireOp>(next.request.op);
    if (may_take && takes == kTokensPerWrite) break;
    const bool follows = !desk.at_work.empty() && desk.at_work.back().followed;
    takes += may_take && !follows ? 1 : 0;
    desk.at_work.push_back(std::move(next));
    desk.waiting.pop_front();
    if (desk.one_by_one) break;
  }
  if (desk.one_by_one) desk.at_work.back().followed = false;
  desk.tries = 0;
  desk.pinned = false;
  Try(desk, /*fresh=*/false);
}

bool DeskWorker::IsWatched(const KeyName& name) const {
  return (audience_ && service_->MayBeWatched(name)) || IsWatchedHere(name);
}

bool DeskWorker::IsWatchedHere(const KeyName& name) const {
  return std::ranges::any_of(watches_, [&](const WatchOp& watch) { return watch.Covers(name); });
}

void DeskWorker::Try(Desk& desk, bool fresh) {
  const BootTime now = clock_->Now();
  // A daemon gives signs only while it has waiters, so its new entry can arrive before them.
  const auto lives = [&](const table::Standing& entry) {
    return signs_.Lives(entry.place.daemon, now) || now - entry.since < kSignSilence;
  };
  const StepView view{.now = now,
                      .moments = desk.moments,
                      .told = IsWatched(desk.name),
                      .no_lock = desk.no_lock,
                      .grace_until = grace_until_,
                      .pinned_for = desk.pinned ? desk.pinned_retry : absl::ZeroDuration(),
                      .lives = lives};
  desk.based_on = desk.version;
  desk.step = CarryOut(desk.name, desk.state, desk.at_work, view);
  if (PutsOffQueueing(desk, now)) {
    std::erase_if(desk.step.state.line, [&](const table::Standing& entry) {
      return std::ranges::count(desk.state.line, entry.place, &table::Standing::place) == 0;
    });
  }
  const bool leftover = desk.step.state.empty() && desk.version.exists();
  const bool changed = desk.step.new_tokens || leftover || !(desk.step.state == desk.state);
  if (changed && !desk.no_lock) return Write(desk);
  if (desk.step.news.empty()) return Confirm(desk, fresh);
  service_->Publish(EncodeNews(std::exchange(desk.step.news, {})),
                    [this, &desk, fresh](const Reply& reply) {
                      if (reply.kind == Reply::Kind::kFailed) return Refuse(desk, reply.failure);
                      // They are told, whatever the others have to be asked again.
                      std::erase_if(desk.at_work, [](const Asked& asked) {
                        return std::holds_alternative<TellOp>(asked.request.op);
                      });
                      Confirm(desk, fresh || desk.at_work.empty());
                    });
}

bool DeskWorker::PutsOffQueueing(const Desk& desk, BootTime now) const {
  const absl::Duration span = kWritesPerLease * write_time_;
  if (write_time_ < kSlowResponse || now - written_at_ > span) return false;
  const auto has_short_lease = [&](const Asked& asked) {
    const auto* acquire = std::get_if<AcquireOp>(&asked.request.op);
    return acquire != nullptr && acquire->lease < span;
  };
  return HoldCount(desk.state) > 0 && desk.step.state.record == desk.state.record &&
         std::ranges::any_of(desk.at_work, has_short_lease);
}

void DeskWorker::Confirm(Desk& desk, bool fresh) {
  if (fresh) return Deliver(desk);
  desk.read = ++reads_;
  service_->Read(desk.name, [this, name = desk.name, read = desk.read](const Reply& reply) {
    Desk* const found = desks_.Find(name);
    if (found == nullptr || found->read != read) return;
    found->read = 0;
    OnRead(*found, reply);
  });
}

void DeskWorker::Write(Desk& desk) {
  const BootTime now = clock_->Now();
  Change change{.name = desk.name, .expected = desk.version, .value = "", .keep = {}};
  change.due = RenewalDue(desk, now);
  desk.step_moments = desk.moments;
  // A key that came and went in one step is written all the same: its tokens are the write's.
  if (!desk.step.state.empty() || desk.step.new_tokens) {
    change.value = EncodeState(desk.step.state, CodecNow(), desk.step_moments, new_tag_);
    change.keep = KeepFor(desk.step.state, now);
  }
  const bool adds_holds = HoldCount(desk.step.state) > HoldCount(desk.state);
  if (change.value.size() > (adds_holds ? kMaxBytesForNewHold : kMaxStateBytes)) {
    if (desk.at_work.size() == 1) {
      return Refuse(
          desk, {.kind = StoreFailureKind::kLimit,
                 .maybe_applied = false,
                 .message = "the key's holds, notes and waiters exceed the maximum record size"});
    }
    desk.one_by_one = true;
    ReturnToWaiting(desk);
    return Work(desk);
  }
  if (!desk.step.news.empty()) change.news = EncodeNews(desk.step.news);
  change.owners = now < grace_until_ ? OwnersOf(desk.step.state, now, desk.at_work)
                                     : OwnersOf(desk.step.state, now);
  // A reclaimed hold is a new owner with an old token.
  change.new_owner =
      desk.step.new_tokens || !std::ranges::includes(OwnersOf(desk.state, now), change.owners, {},
                                                     &Owner::token, &Owner::token);
  service_->Commit(std::move(change), [this, &desk, now](const Reply& reply) {
    written_at_ = clock_->Now();
    write_time_ = reply.kind == Reply::Kind::kFailed ? absl::ZeroDuration() : written_at_ - now;
    OnWritten(desk, reply);
  });
}

void DeskWorker::OnWritten(Desk& desk, const Reply& reply) {
  if (reply.kind == Reply::Kind::kFailed) return Refuse(desk, reply.failure);
  if (reply.kind == Reply::Kind::kConflict) return OnOutdated(desk, reply.now);
  if (reply.kind == Reply::Kind::kPinned) return OnPinned(desk);
  if (desk.step.new_tokens) desk.pinned_retry = {};
  const int64_t revision = reply.now.version.revision;
  revision_ = std::max(revision_, revision);
  SetTokens(desk.step.state, revision);
  for (StoreReply& answer : desk.step.replies) SetTokens(answer, revision);
  if (reply.now.as_of == 0 || reply.now.as_of >= desk.as_of) {
    desk.version = reply.now.version;
    desk.as_of = reply.now.as_of;
    desk.state = desk.step.state;
    desk.moments = std::move(desk.step_moments);
  }
  Deliver(desk);
}

void DeskWorker::OnPinned(Desk& desk) {
  if (std::exchange(desk.pinned, true)) {
    return Refuse(desk, {.kind = StoreFailureKind::kRefused,
                         .maybe_applied = false,
                         .message = "a transaction of the key's previous owner is still open"});
  }
  desk.pinned_retry = std::clamp(2 * desk.pinned_retry, kFirstPinnedRetry, kLongestPinnedRetry);
  Try(desk, /*fresh=*/true);
}

void DeskWorker::OnRead(Desk& desk, const Reply& reply) {
  if (reply.kind == Reply::Kind::kFailed) return Refuse(desk, reply.failure);
  if (reply.now.version == desk.based_on) return Deliver(desk);
  OnOutdated(desk, reply.now);
}

void DeskWorker::OnOutdated(Desk& desk, const Snapshot& now) {
  Learn(desk, now);
  if (CanTakeRenewalAlong(desk)) {
    ReturnToWaiting(desk);
    return Work(desk);
  }
  if (++desk.tries == kMaxTries) {
    return Refuse(desk, {.kind = StoreFailureKind::kRefused,
                         .maybe_applied = false,
                         .message = "too many conflicting writes to the key"});
  }
  Try(desk, /*fresh=*/true);
}

void DeskWorker::Learn(Desk& desk, const Snapshot& now) {
  if (now.version == desk.version && (now.version.exists() || desk.state.empty())) return;
  if (now.as_of != 0 && now.as_of < desk.as_of) return;
  revision_ = std::max(revision_, now.version.revision);
  const KeyState before = std::exchange(desk.state, {});
  auto state = DecodeState(now, CodecNow(), desk.moments);
  desk.no_lock = !state.has_value();
  if (state.has_value()) desk.state = *std::move(state);
  desk.version = now.version;
  desk.as_of = now.as_of;
  // From now on each has to give signs of life.
  for (const auto& standing : desk.state.line) signs_.Lives(standing.place.daemon, clock_->Now());
  TellOfChange(desk, before);
}

void DeskWorker::TellOfChange(const Desk& desk, const KeyState& before) {
  const KeyState& after = desk.state;
  if (desk.subscribed && IsWorthATry(before, after, clock_->Now())) {
    const bool kept = after.record.has_value() && after.record->holds.empty();
    outlet_.Wake(desk.name, kept ? after.record->reserved : "");
  }
  // What is at work may be what ended them.
  if (!desk.at_work.empty()) return;
  for (const SharedText& hold_id : desk.granted) {
    const table::HoldRecord* const was = FindHold(before, hold_id);
    const table::HoldRecord* const is = FindHold(after, hold_id);
    if (was == nullptr || (is != nullptr && is->max_hold_end >= was->max_hold_end)) continue;
    StoreEvent event;
    event.kind = StoreEvent::Kind::kForced;
    event.name = desk.name;
    event.hold_id = hold_id;
    outlet_.Emit(std::move(event));
  }
}

void DeskWorker::Deliver(Desk& desk) {
  for (StoreReply& reply : desk.step.replies) {
    auto* const report = std::get_if<KeyReport>(&reply.result);
    if (report != nullptr) report->pinned = std::ranges::any_of(desk.at_work, &Asked::pinned);
  }
  desk.at_work.clear();
  NoteGranted(desk);
  const Step step = std::exchange(desk.step, {});
  for (const StoreReply& reply : step.replies) outlet_.Answer(reply.id, reply.result);
  for (const auto& freed : step.freed) {
    if (desk.subscribed) outlet_.Wake(freed.name, freed.daemon);
  }
  if (desk.waiting.empty()) {
    desk.one_by_one = false;
    return desks_.PutAside(desk);
  }
  Work(desk);
}

void DeskWorker::NoteGranted(Desk& desk) {
  for (const StoreReply& reply : desk.step.replies) {
    const auto* granted = std::get_if<Granted>(&reply.result);
    if (granted == nullptr) continue;
    const auto& ids = desk.granted;
    if (std::find(ids.begin(), ids.end(), granted->hold_id) == ids.end()) {
      desk.granted.push_back(granted->hold_id);
    }
  }
  std::erase_if(desk.granted, [&](const SharedText& hold_id) {
    return FindHold(desk.state, hold_id) == nullptr;
  });
}

void DeskWorker::WatchRecord(Desk& desk) {
  if (desk.watched) return;
  desk.watched = true;
  service_->Watch(desk.name, [this, name = desk.name](const Reply& reply) {
    Desk* const found = desks_.Find(name);
    if (found == nullptr) return;
    if (reply.kind == Reply::Kind::kFailed) {
      found->watched = false;
    } else {
      Learn(*found, reply.now);
    }
  });
}

void DeskWorker::Refuse(Desk& desk, const StoreFailure& failure) {
  std::vector<Asked> refused = std::exchange(desk.at_work, {});
  desk.step = {};
  // Those behind them would only find out the same.
  if (failure.kind == StoreFailureKind::kUnreachable) {
    std::move(desk.waiting.begin(), desk.waiting.end(), std::back_inserter(refused));
    desk.waiting.clear();
  }
  for (const Asked& asked : refused) {
    if (asked.request.id != 0 && HasAnswer(asked.request))
      outlet_.Answer(asked.request.id, failure);
  }
  if (desk.waiting.empty()) return desks_.PutAside(desk);
  Work(desk);
}

}  // namespace holdfast::versioned
