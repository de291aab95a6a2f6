// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/event_tally.h"

#include <algorithm>
#include <bit>
#include <tuple>

#include "absl/hash/hash.h"
#include "src/base/limits.h"

namespace holdfast::redlock {
namespace {

using Kind = KeyNews::Kind;

// How long the other servers have to report the same event.
constexpr absl::Duration kReportDelay = absl::Milliseconds(300);
constexpr size_t kMaxChecksAtOnce = 256;
constexpr size_t kMaxEventsOfKey = 4'096;
constexpr size_t kMaxRememberedWaits = 10'000;

// A server concludes that from a missing copy. Any other end was some daemon's request.
bool IsInferred(const KeyNews& watch_event) {
  return watch_event.kind == Kind::kLost && (watch_event.reason == LossReason::kLeaseExpired ||
                                             watch_event.reason == LossReason::kStoreLostIt);
}

const HolderState* HolderOf(const KeyReport& report, const SharedText& hold_id) {
  const auto it = std::ranges::find(report.holders, hold_id, &HolderState::hold_id);
  return it == report.holders.end() ? nullptr : &*it;
}

}  // namespace

void EventTally::Add(size_t member, size_t quorum, WatchEventPtr watch_event, BootTime now) {
  const uint64_t server = uint64_t{1} << member;
  const auto key = pending_.try_emplace(watch_event->name).first;
  Events& events = key->second;
  if (watch_event->kind == Kind::kWaiting) {
    if (IsNewWait(member, *watch_event))
      Insert(events, server, watch_event, now).state = State::kConfirmed;
  } else if (Event* const event = watch_event->kind == Kind::kGranted
                                      ? AddGrant(events, member, std::move(watch_event), now)
                                      : AddEnd(events, server, std::move(watch_event), now)) {
    event->servers |= server;
    if (std::cmp_greater_equal(std::popcount(event->servers), quorum)) {
      event->state = State::kConfirmed;
    }
  }
  if (events.size() > kMaxEventsOfKey || pending_.size() > limits::kTrackedHolds) {
    pending_.clear();
    return confirmed_.push_back(nullptr);
  }
  Deliver(events);
  if (events.empty()) pending_.erase(key);
}

EventTally::Event* EventTally::Find(Events& events, const SharedText& hold_id, bool grant) {
  const auto it = std::find_if(events.rbegin(), events.rend(), [&](const Event& event) {
    return event.state != State::kDropped && event.watch_event->hold_id == hold_id &&
           (event.watch_event->kind == Kind::kGranted) == grant;
  });
  return it == events.rend() ? nullptr : &*it;
}

// Right behind this server's previous event, because the servers that are ahead may have omitted
// it. A hold's grant stays in front of its end.
EventTally::Event& EventTally::Insert(Events& events, uint64_t server, WatchEventPtr watch_event,
                                      BootTime now) {
  const auto previous = std::find_if(events.rbegin(), events.rend(), [&](const Event& event) {
    return (event.servers & server) != 0;
  });
  auto at = previous.base();
  const bool is_grant = watch_event->kind == Kind::kGranted;
  if (const Event* other =
          watch_event->hold_id.empty() ? nullptr : Find(events, watch_event->hold_id, !is_grant)) {
    const auto of_other = events.begin() + (other - events.data());
    at = is_grant ? std::min(at, of_other) : std::max(at, of_other + 1);
  }
  return *events.insert(
      at, {.watch_event = std::move(watch_event), .servers = server, .due = now + kReportDelay});
}

bool EventTally::IsNewWait(size_t member, const KeyNews& watch_event) {
  const auto fields = std::tie(watch_event.name, watch_event.owner, watch_event.session,
                               watch_event.note, watch_event.mode, watch_event.queue_length);
  const size_t hash = absl::Hash<std::remove_const_t<decltype(fields)>>()(fields);
  if (!waits_.contains(hash)) waits_order_.push_back(hash);
  if (waits_order_.size() > kMaxRememberedWaits) {
    waits_.erase(waits_order_.front());
    waits_order_.pop_front();
  }
  Waits& waits = waits_[hash];
  if (++waits.heard.at(member) <= waits.passed) return false;
  ++waits.passed;
  return true;
}

void EventTally::NoteMissed(size_t member) {
  for (auto& [hash, waits] : waits_) waits.heard.at(member) = waits.passed;
}

// A daemon that does not know of the watch yet lets each server report its own vote, with its own
// token. It then publishes the grant again, with the agreed token. So each server's latest report
// counts, and the event has the token that most of them report.
EventTally::Event* EventTally::AddGrant(Events& events, size_t member, WatchEventPtr watch_event,
                                        BootTime now) {
  const uint64_t server = uint64_t{1} << member;
  if (const auto it = known_.find(watch_event->hold_id); it != known_.end()) {
    Known& known = it->second;
    if ((known.servers & server) != 0 && known.token != watch_event->token) {
      known.servers = 0;
      confirmed_.push_back(nullptr);
    }
    return nullptr;
  }
  Event* const end = Find(events, watch_event->hold_id, /*grant=*/false);
  if (end != nullptr && end->aside) end->state = State::kDropped;  // of an earlier attempt
  Event* grant = Find(events, watch_event->hold_id, /*grant=*/true);
  if (grant == nullptr) grant = &Insert(events, server, watch_event, now);
  grant->tokens.at(member) = watch_event->token;
  const auto rank = [grant](const KeyNews& report) {
    return std::pair(std::ranges::count(grant->tokens, report.token), report.token);
  };
  if (rank(*watch_event) < rank(*grant->watch_event) && (grant->servers & server) == 0)
    return nullptr;
  if (grant->watch_event->token == watch_event->token) return grant;
  grant->watch_event = std::move(watch_event);
  grant->servers = 0;
  for (size_t i = 0; i < grant->tokens.size(); ++i) {
    if (grant->tokens.at(i) == grant->watch_event->token) grant->servers |= uint64_t{1} << i;
  }
  return grant;
}

EventTally::Event* EventTally::AddEnd(Events& events, uint64_t server, WatchEventPtr watch_event,
                                      BootTime now) {
  const auto known = known_.find(watch_event->hold_id);
  if (known != known_.end() && known->second.ended) return nullptr;
  Event* const end = Find(events, watch_event->hold_id, /*grant=*/false);
  if (end != nullptr && end->servers != 0) {
    if (IsInferred(*end->watch_event) && !IsInferred(*watch_event))
      end->watch_event = std::move(watch_event);
    return end;
  }
  if (end != nullptr) end->state = State::kDropped;
  // Each lost vote is undone on the minority that had granted it.
  const bool lost_vote = watch_event->kind == Kind::kUndone && known == known_.end() &&
                         Find(events, watch_event->hold_id, /*grant=*/true) == nullptr;
  Event& event = Insert(events, server, std::move(watch_event), now);
  event.aside = lost_vote;
  return &event;
}

std::vector<EventTally::Check> EventTally::TakeChecks(BootTime now) {
  std::vector<Check> checks;
  for (auto key = pending_.begin(); key != pending_.end() && checks.size() < kMaxChecksAtOnce;) {
    const uint64_t id = ++last_check_;
    for (Event& event : key->second) {
      if (event.due > now) continue;
      if (event.state == State::kExpiring) event.state = State::kConfirmed;
      if (event.state != State::kCounting) continue;
      if (event.aside && event.servers != 0) {
        event.state = State::kDropped;
        continue;
      }
      event.state = State::kChecking;
      event.check = id;
      if (checks.empty() || checks.back().id != id) checks.push_back({key->first, id});
    }
    Deliver(key->second);
    key = key->second.empty() ? pending_.erase(key) : std::next(key);
  }
  return checks;
}

void EventTally::OnInspected(const Check& check, const KeyReport* report, BootTime now) {
  const auto key = pending_.find(check.name);
  if (key == pending_.end()) return;
  Events& events = key->second;
  for (Event& event : events) {
    if (event.state != State::kChecking || event.check != check.id) continue;
    if (report == nullptr || (report->holds > report->holders.size() &&
                              !HolderOf(*report, event.watch_event->hold_id))) {
      GiveUp(event);
    } else if (event.watch_event->kind == Kind::kGranted) {
      CheckGrant(events, event, *report);
    } else {
      CheckEnd(events, event, *report, now);
    }
  }
  Deliver(events);
  if (events.empty()) pending_.erase(key);
}

void EventTally::CheckGrant(Events& events, Event& grant, const KeyReport& report) {
  grant.state = State::kConfirmed;
  if (HolderOf(report, grant.watch_event->hold_id) != nullptr) {
    if (report.token == 0) return;
    const auto agreed = std::make_shared<KeyNews>(*grant.watch_event);
    agreed->token = report.token;
    grant.watch_event = agreed;
    return;
  }
  Event* const end = Find(events, grant.watch_event->hold_id, /*grant=*/false);
  if (end == nullptr || IsInferred(*end->watch_event)) return GiveUp(grant);
  if (end->watch_event->kind == Kind::kUndone) grant.state = end->state = State::kDropped;
}

void EventTally::CheckEnd(Events& events, Event& end, const KeyReport& report, BootTime now) {
  const SharedText& hold_id = end.watch_event->hold_id;
  const bool grant_is_pending = Find(events, hold_id, /*grant=*/true) != nullptr;
  if (const HolderState* const holder = HolderOf(report, hold_id)) {
    // Those servers no longer follow the hold, so it is checked again at the end of its lease.
    if (!grant_is_pending) Remember(hold_id);
    end = {.watch_event = end.watch_event,
           .due = now + holder->expires_in + kReportDelay,
           .aside = true};
  } else if (!IsInferred(*end.watch_event)) {
    end.state = State::kConfirmed;
  } else if (grant_is_pending || known_.contains(hold_id)) {
    end.state = State::kExpiring;  // unless the event of a release is on its way
    end.due = now + kReportDelay;
  } else {
    GiveUp(end);  // a hold from before the watch, or a leftover of one
  }
}

void EventTally::GiveUp(Event& event) {
  event.state = State::kDropped;
  if (confirmed_.empty() || confirmed_.back() != nullptr) confirmed_.push_back(nullptr);
}

void EventTally::Deliver(Events& events) {
  for (Event& event : events) {
    if (event.state == State::kDropped) continue;
    if (event.state != State::kConfirmed) {
      if (event.aside) continue;
      break;
    }
    event.state = State::kDropped;
    confirmed_.push_back(event.watch_event);
    if (event.watch_event->kind == Kind::kWaiting) continue;
    Known& known = Remember(event.watch_event->hold_id);
    known.ended = event.watch_event->kind != Kind::kGranted;
    if (!known.ended) known = {.token = event.watch_event->token, .servers = event.servers};
  }
  std::erase_if(events, [](const Event& event) { return event.state == State::kDropped; });
}

EventTally::Known& EventTally::Remember(const SharedText& hold_id) {
  if (!known_.contains(hold_id)) known_order_.push_back(hold_id);
  if (known_order_.size() > limits::kRememberedEnds) {
    known_.erase(known_order_.front());
    known_order_.pop_front();
  }
  return known_[hold_id];
}

void EventTally::Retain(const std::function<bool(const KeyName&)>& wanted) {
  std::erase_if(pending_, [&](const auto& key) { return !wanted(key.first); });
}

void EventTally::Clear() {
  pending_.clear();
  known_.clear();
  known_order_.clear();
  waits_.clear();
  waits_order_.clear();
}

}  // namespace holdfast::redlock
