// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/watches.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace holdfast::redlock {
namespace {

constexpr absl::Duration kCheckInterval = absl::Milliseconds(100);
constexpr absl::Duration kRetryAfterRefusal = absl::Seconds(2);
// A daemon that could not publish an event reports that only once it has reconnected.
constexpr absl::Duration kGapReportDelay = absl::Seconds(10);

}  // namespace

void Watches::Watch(uint64_t request, const WatchOp& op) {
  if (watches_.empty()) {
    streams_.assign(members_.size(), Stream());
    for (Stream& stream : streams_) stream.heard = clock_.Now();
  }
  watches_.try_emplace(op, coordinator_.NewId());
  beginning_[request].servers = members_.size();
  for (size_t i = 0; i < members_.size(); ++i) {
    Subscribe(i, op, [this, request, i](Result result) { OnVote(request, i, std::move(result)); });
  }
}

// A change that a quorum made before the watch may still be on its way to this server, and must not
// become an event. So the server gets another request first.
void Watches::Subscribe(size_t member, const WatchOp& op, const Member::Done& done) {
  const auto subscribe = [this, member, op, id = watches_.at(op), done](const Result&) {
    const auto is_current = [this, op, id] {
      const auto it = watches_.find(op);
      return it != watches_.end() && it->second == id;
    };
    if (!is_current()) return done(Subscribed{});
    members_[member]->Ask(op, [this, member, is_current, done](Result result) {
      if (is_current() && !std::holds_alternative<Subscribed>(result)) Break(member);
      done(std::move(result));
    });
  };
  members_[member]->Ask(InspectOp{{op.ns, "watch"}}, subscribe);
}

void Watches::OnVote(uint64_t request, size_t member, Result result) {
  const auto it = beginning_.find(request);
  if (it == beginning_.end()) return;
  it->second.given.push_back({member, std::move(result)});
  std::optional<Result> decided = Decide(WatchOp{}, it->second);
  if (!decided.has_value()) return;
  beginning_.erase(it);
  coordinator_.Answer(request, *std::move(decided));
}

void Watches::Unwatch(const UnwatchOp& op) {
  if (std::erase_if(watches_, [&](const auto& watch) { return op.Ends(watch.first); }) == 0) return;
  for (const std::unique_ptr<Member>& member : members_) member->Post(op);
  if (watches_.empty()) {
    tally_.Clear();
    streams_.clear();
    has_gap_ = false;
    return;
  }
  tally_.Retain([this](const KeyName& name) {
    return std::ranges::any_of(watches_, [&](const auto& one) { return one.first.Covers(name); });
  });
}

void Watches::Fail() {
  Unwatch({});
  for (auto& [request, votes] : std::exchange(beginning_, {})) {
    votes.closed = true;
    coordinator_.Answer(request, TooFew(votes));
  }
}

void Watches::OnServerChanged(size_t member) {
  if (watches_.empty()) return;
  Break(member);
  if (members_[member]->up()) Repair(member);
}

void Watches::Break(size_t member) {
  Stream& stream = streams_[member];
  stream.repair = 0;
  stream.retry_at =
      members_[member]->up() ? clock_.Now() + kRetryAfterRefusal : BootTime::Infinite();
  due_ = std::min(due_, stream.retry_at);
  if (!std::exchange(stream.broken, true)) NoteGap(member);
}

void Watches::Repair(size_t member) {
  const uint64_t id = streams_[member].repair = coordinator_.NewId();
  streams_[member].retry_at = BootTime::Infinite();
  const auto unanswered = std::make_shared<size_t>(watches_.size());
  for (const auto& [op, unused] : watches_) {
    Subscribe(member, op, [this, member, id, unanswered](const Result&) {
      if (--*unanswered > 0 || streams_.empty() || streams_[member].repair != id) return;
      streams_[member].broken = false;
      NoteGap(member);
    });
  }
}

void Watches::NoteGap(size_t member) {
  const BootTime now = clock_.Now();
  const BootTime since = std::exchange(streams_[member].heard, now) - kGapReportDelay;
  streams_[member].missed_until = now;
  tally_.NoteMissed(member);
  const auto missed = std::ranges::count_if(streams_, [since](const Stream& stream) {
    return stream.broken || (stream.missed_until.has_value() && *stream.missed_until >= since);
  });
  has_gap_ = has_gap_ || std::cmp_greater_equal(missed, QuorumOf(streams_.size()));
  Publish();
}

void Watches::OnWatchEvent(size_t member, StoreEvent event) {
  if (watches_.empty()) return;
  if (event.kind == StoreEvent::Kind::kNewsMissed) return NoteGap(member);
  streams_[member].heard = clock_.Now();
  tally_.Add(member, QuorumOf(members_.size()), std::move(event.news), clock_.Now());
  Publish();
}

void Watches::Advance(BootTime now) {
  if (now < due_) return;
  due_ = BootTime::Infinite();
  for (size_t i = 0; i < streams_.size(); ++i) {
    if (streams_[i].retry_at <= now) Repair(i);
    due_ = std::min(due_, streams_[i].retry_at);
  }
  for (const EventTally::Check& check : tally_.TakeChecks(now)) {
    broadcasts_.Inspect(check.name, [this, check](const Result& result) {
      tally_.OnInspected(check, std::get_if<KeyReport>(&result), clock_.Now());
      Publish();
    });
  }
  Publish();
}

void Watches::Publish() {
  if (tally_.has_pending()) due_ = std::min(due_, clock_.Now() + kCheckInterval);
  std::vector<EventTally::WatchEventPtr> confirmed = tally_.TakeConfirmed();
  // Watchers read the state after a gap, so it is reported only once events flow again.
  const auto broken = std::ranges::count_if(streams_, &Stream::broken);
  if (std::cmp_less(broken, QuorumOf(members_.size())) && std::exchange(has_gap_, false)) {
    confirmed.push_back(nullptr);
  }
  for (EventTally::WatchEventPtr& watch_event : confirmed) {
    StoreEvent event{StoreEvent::Kind::kNews, {}, {}, ""};
    if (watch_event == nullptr) {
      event = {StoreEvent::Kind::kNewsMissed, {}, {}, "too few servers have reported an event"};
    }
    event.news = std::move(watch_event);
    coordinator_.Emit(std::move(event));
  }
}

}  // namespace holdfast::redlock
