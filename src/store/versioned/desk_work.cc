// SPDX-License-Identifier: Apache-2.0
//
// How the requests for one key are carried out, again and again until the service agrees.
#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/news_codec.h"
#include "src/store/versioned/step_tokens.h"
#include "src/store/versioned/versioned_store_impl.h"

namespace holdfast::versioned {
namespace {

constexpr size_t kMaxAtWork = 64;
// What is held for longer is watched, to hear at once where others end it.
constexpr absl::Duration kWatchAfter = absl::Milliseconds(300);
// Each time somebody else has written, so the key is in motion all the while.
constexpr int kMaxTries = 1'000;
// Every change rewrites the whole record, and ZooKeeper keeps its last 500 transactions on the
// heap.
constexpr size_t kMaxBytesForNewHold = size_t{256} << 10;

size_t HoldCount(const KeyState& state) {
  return state.record.has_value() ? state.record->holds.size() : 0;
}

// Whether somebody who does not hold the key could get it beside those who do.
bool CanBeJoined(const KeyState& state, BootTime now) {
  return state.record.has_value() && !state.record->holds.empty() &&
         table::HasRoom(*state.record, state.record->mode) && state.record->writer_until <= now;
}

// Whether somebody who waits may get the key now, and could not before.
bool IsWorthATry(const KeyState& before, const KeyState& after, BootTime now) {
  if (!after.record.has_value()) return true;
  if (after.record->holds.empty()) return !after.record->reserved.empty();
  return CanBeJoined(after, now) &&
         (!CanBeJoined(before, now) || before.record->holds.size() != after.record->holds.size());
}

const table::HoldRecord* FindHold(const KeyState& state, const SharedText& hold_id) {
  if (!state.record.has_value()) return nullptr;
  for (const table::HoldRecord& hold : state.record->holds) {
    if (hold.hold_id == hold_id) return &hold;
  }
  return nullptr;
}

}  // namespace

Desk& VersionedStore::DeskOf(const KeyName& name) {
  std::unique_ptr<Desk>& desk = desks_[name];
  if (desk == nullptr) {
    desk = std::make_unique<Desk>();
    desk->name = name;
  }
  return *desk;
}

void VersionedStore::Work(Desk& desk) {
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
  Try(desk, /*fresh=*/false);
}

void VersionedStore::Try(Desk& desk, bool fresh) {
  const BootTime now = clock_->Now();
  const StepView view{.now = now,
                      .moments = desk.moments,
                      .told = audience_ || listening_,
                      .no_lock = desk.no_lock,
                      .lives = [&](const SharedText& daemon) { return signs_.Lives(daemon, now); }};
  desk.based_on = desk.version;
  desk.step = CarryOut(desk.name, desk.state, desk.at_work, view);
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

void VersionedStore::Confirm(Desk& desk, bool fresh) {
  if (fresh) return Deliver(desk);
  service_->Read(desk.name, [this, &desk](const Reply& reply) { OnRead(desk, reply); });
}

void VersionedStore::Write(Desk& desk) {
  const BootTime now = clock_->Now();
  Change change{.name = desk.name, .expected = desk.version, .value = "", .keep = {}};
  desk.step_moments = desk.moments;
  // A key that came and went in one step is written all the same: its tokens are the write's.
  if (!desk.step.state.empty() || desk.step.new_tokens) {
    change.value = EncodeState(desk.step.state, CodecNow(), desk.step_moments, new_tag_);
    change.keep = KeepFor(desk.step.state, now);
  }
  const bool adds_holds = HoldCount(desk.step.state) > HoldCount(desk.state);
  if (change.value.size() > (adds_holds ? kMaxBytesForNewHold : kMaxStateBytes)) {
    if (desk.at_work.size() == 1) {
      return Refuse(desk, {.kind = StoreFailureKind::kLimit,
                           .maybe_applied = false,
                           .message = "the key's holds, notes and waiters take too much room"});
    }
    desk.one_by_one = true;
    while (!desk.at_work.empty()) {
      desk.waiting.push_front(std::move(desk.at_work.back()));
      desk.at_work.pop_back();
    }
    return Work(desk);
  }
  if (!desk.step.news.empty()) change.news = EncodeNews(desk.step.news);
  service_->Commit(std::move(change),
                   [this, &desk](const Reply& reply) { OnWritten(desk, reply); });
}

void VersionedStore::OnWritten(Desk& desk, const Reply& reply) {
  if (reply.kind == Reply::Kind::kFailed) return Refuse(desk, reply.failure);
  if (reply.kind == Reply::Kind::kConflict) return OnOutdated(desk, reply.now);
  const int64_t revision = reply.now.version.revision;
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

void VersionedStore::OnRead(Desk& desk, const Reply& reply) {
  if (reply.kind == Reply::Kind::kFailed) return Refuse(desk, reply.failure);
  if (reply.now.version == desk.based_on) return Deliver(desk);
  OnOutdated(desk, reply.now);
}

void VersionedStore::OnOutdated(Desk& desk, const Snapshot& now) {
  Learn(desk, now);
  if (++desk.tries == kMaxTries) {
    return Refuse(desk, {.kind = StoreFailureKind::kRefused,
                         .maybe_applied = false,
                         .message = "others write to the key all the time"});
  }
  Try(desk, /*fresh=*/true);
}

void VersionedStore::Learn(Desk& desk, const Snapshot& now) {
  if (now.version == desk.version && (now.version.exists() || desk.state.empty())) return;
  if (now.as_of != 0 && now.as_of < desk.as_of) return;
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

void VersionedStore::TellOfChange(const Desk& desk, const KeyState& before) {
  const KeyState& after = desk.state;
  if (desk.subscribed && IsWorthATry(before, after, clock_->Now())) {
    const bool kept = after.record.has_value() && after.record->holds.empty();
    Wake(desk.name, kept ? after.record->reserved : "");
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
    listener_->OnStoreEvent(std::move(event));
  }
}

void VersionedStore::Deliver(Desk& desk) {
  desk.at_work.clear();
  NoteGranted(desk);
  const Step step = std::exchange(desk.step, {});
  for (const StoreReply& reply : step.replies) listener_->OnStoreReply(reply);
  for (const auto& freed : step.freed) {
    if (desk.subscribed) Wake(freed.name, freed.daemon);
  }
  if (desk.waiting.empty()) {
    desk.one_by_one = false;
    return PutAside(desk);
  }
  Work(desk);
}

void VersionedStore::NoteGranted(Desk& desk) {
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

void VersionedStore::WatchRecord(Desk& desk) {
  if (desk.watched) return;
  desk.watched = true;
  service_->Watch(desk.name, [this, name = desk.name](const Reply& reply) {
    const auto it = desks_.find(name);
    if (it == desks_.end()) return;
    if (reply.kind == Reply::Kind::kFailed) {
      it->second->watched = false;
    } else {
      Learn(*it->second, reply.now);
    }
  });
}

void VersionedStore::Refuse(Desk& desk, const StoreFailure& failure) {
  std::vector<Asked> refused = std::exchange(desk.at_work, {});
  desk.step = {};
  // Those behind them would only find out the same.
  if (failure.kind == StoreFailureKind::kUnreachable) {
    std::move(desk.waiting.begin(), desk.waiting.end(), std::back_inserter(refused));
    desk.waiting.clear();
  }
  for (const Asked& asked : refused) {
    if (asked.request.id != 0 && HasAnswer(asked.request)) Answer(asked.request.id, failure);
  }
  if (desk.waiting.empty()) return PutAside(desk);
  Work(desk);
}

void VersionedStore::PutAside(Desk& desk) {
  if (!desk.idle()) return;
  const BootTime now = clock_->Now();
  const bool leftover = desk.state.empty() && desk.version.exists() && !desk.no_lock;
  const bool own = !desk.granted.empty() || desk.looked_after;
  if (desk.remembered) --remembered_;
  desk.remembered = false;
  if (desk.watched && !desk.subscribed && desk.granted.empty()) {
    desk.watched = false;
    service_->Unwatch(desk.name);
  }
  if (leftover) return SetAlarm(desk, now);
  if (own && desk.state.record.has_value()) {
    const BootTime due = table::DueOf(*desk.state.record);
    const bool unwatched = !desk.granted.empty() && !desk.watched;
    return SetAlarm(desk, unwatched ? std::min(due, now + kWatchAfter) : due);
  }
  if (desk.subscribed) return SetAlarm(desk, BootTime::Infinite());
  if (!desk.version.exists() || remembered_ >= limits::kTrackedHolds) return Forget(desk);
  // Whoever asks again shall not count the same leases from the beginning.
  ++remembered_;
  desk.remembered = true;
  SetAlarm(desk, now + KeepFor(desk.state, now) + limits::kLineExpiry);
}

}  // namespace holdfast::versioned
