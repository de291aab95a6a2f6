// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/news_tally.h"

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
bool IsInferred(const KeyNews& news) {
  return news.kind == Kind::kLost &&
         (news.reason == LossReason::kLeaseExpired || news.reason == LossReason::kStoreLostIt);
}

const HolderState* HolderOf(const KeyReport& report, const SharedText& hold_id) {
  const auto it = std::ranges::find(report.holders, hold_id, &HolderState::hold_id);
  return it == report.holders.end() ? nullptr : &*it;
}

}  // namespace

void NewsTally::Hear(size_t member, size_t quorum, NewsPtr news, BootTime now) {
  const uint64_t server = uint64_t{1} << member;
  const auto key = pending_.try_emplace(news->name).first;
  Events& events = key->second;
  if (news->kind == Kind::kWaiting) {
    if (IsNewWait(member, *news)) Insert(events, server, news, now).state = State::kConfirmed;
  } else if (Event* const event = news->kind == Kind::kGranted
                                      ? HearGrant(events, member, std::move(news), now)
                                      : HearEnd(events, server, std::move(news), now)) {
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

NewsTally::Event* NewsTally::Find(Events& events, const SharedText& hold_id, bool grant) {
  const auto it = std::find_if(events.rbegin(), events.rend(), [&](const Event& event) {
    return event.state != State::kDropped && event.news->hold_id == hold_id &&
           (event.news->kind == Kind::kGranted) == grant;
  });
  return it == events.rend() ? nullptr : &*it;
}

// Right behind this server's previous event, because the servers that are ahead may have omitted
// it. A hold's grant stays in front of its end.
NewsTally::Event& NewsTally::Insert(Events& events, uint64_t server, NewsPtr news, BootTime now) {
  const auto previous = std::find_if(events.rbegin(), events.rend(), [&](const Event& event) {
    return (event.servers & server) != 0;
  });
  auto at = previous.base();
  const bool is_grant = news->kind == Kind::kGranted;
  if (const Event* other =
          news->hold_id.empty() ? nullptr : Find(events, news->hold_id, !is_grant)) {
    const auto of_other = events.begin() + (other - events.data());
    at = is_grant ? std::min(at, of_other) : std::max(at, of_other + 1);
  }
  return *events.insert(at,
                        {.news = std::move(news), .servers = server, .due = now + kReportDelay});
}

bool NewsTally::IsNewWait(size_t member, const KeyNews& news) {
  const auto fields =
      std::tie(news.name, news.owner, news.session, news.note, news.mode, news.queue_length);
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

void NewsTally::NoteMissed(size_t member) {
  for (auto& [hash, waits] : waits_) waits.heard.at(member) = waits.passed;
}

// A daemon that does not know of the watch yet lets each server report its own vote, with its own
// token. It then publishes the grant again, with the agreed token. So each server's latest report
// counts, and the event has the token that most of them report.
NewsTally::Event* NewsTally::HearGrant(Events& events, size_t member, NewsPtr news, BootTime now) {
  const uint64_t server = uint64_t{1} << member;
  if (const auto it = known_.find(news->hold_id); it != known_.end()) {
    Known& known = it->second;
    if ((known.servers & server) != 0 && known.token != news->token) {
      known.servers = 0;
      confirmed_.push_back(nullptr);
    }
    return nullptr;
  }
  Event* const end = Find(events, news->hold_id, /*grant=*/false);
  if (end != nullptr && end->aside) end->state = State::kDropped;  // of an earlier attempt
  Event* grant = Find(events, news->hold_id, /*grant=*/true);
  if (grant == nullptr) grant = &Insert(events, server, news, now);
  grant->tokens.at(member) = news->token;
  const auto rank = [grant](const KeyNews& report) {
    return std::pair(std::ranges::count(grant->tokens, report.token), report.token);
  };
  if (rank(*news) < rank(*grant->news) && (grant->servers & server) == 0) return nullptr;
  if (grant->news->token == news->token) return grant;
  grant->news = std::move(news);
  grant->servers = 0;
  for (size_t i = 0; i < grant->tokens.size(); ++i) {
    if (grant->tokens.at(i) == grant->news->token) grant->servers |= uint64_t{1} << i;
  }
  return grant;
}

NewsTally::Event* NewsTally::HearEnd(Events& events, uint64_t server, NewsPtr news, BootTime now) {
  const auto known = known_.find(news->hold_id);
  if (known != known_.end() && known->second.ended) return nullptr;
  Event* const end = Find(events, news->hold_id, /*grant=*/false);
  if (end != nullptr && end->servers != 0) {
    if (IsInferred(*end->news) && !IsInferred(*news)) end->news = std::move(news);
    return end;
  }
  if (end != nullptr) end->state = State::kDropped;
  // Each lost vote is undone on the minority that had granted it.
  const bool lost_vote = news->kind == Kind::kUndone && known == known_.end() &&
                         Find(events, news->hold_id, /*grant=*/true) == nullptr;
  Event& event = Insert(events, server, std::move(news), now);
  event.aside = lost_vote;
  return &event;
}

std::vector<NewsTally::Check> NewsTally::TakeChecks(BootTime now) {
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

void NewsTally::See(const Check& check, const KeyReport* report, BootTime now) {
  const auto key = pending_.find(check.name);
  if (key == pending_.end()) return;
  Events& events = key->second;
  for (Event& event : events) {
    if (event.state != State::kChecking || event.check != check.id) continue;
    if (report == nullptr ||
        (report->holds > report->holders.size() && !HolderOf(*report, event.news->hold_id))) {
      GiveUp(event);
    } else if (event.news->kind == Kind::kGranted) {
      CheckGrant(events, event, *report);
    } else {
      CheckEnd(events, event, *report, now);
    }
  }
  Deliver(events);
  if (events.empty()) pending_.erase(key);
}

void NewsTally::CheckGrant(Events& events, Event& grant, const KeyReport& report) {
  grant.state = State::kConfirmed;
  if (HolderOf(report, grant.news->hold_id) != nullptr) {
    if (report.token == 0) return;
    const auto agreed = std::make_shared<KeyNews>(*grant.news);
    agreed->token = report.token;
    grant.news = agreed;
    return;
  }
  Event* const end = Find(events, grant.news->hold_id, /*grant=*/false);
  if (end == nullptr || IsInferred(*end->news)) return GiveUp(grant);
  if (end->news->kind == Kind::kUndone) grant.state = end->state = State::kDropped;
}

void NewsTally::CheckEnd(Events& events, Event& end, const KeyReport& report, BootTime now) {
  const SharedText& hold_id = end.news->hold_id;
  const bool grant_is_pending = Find(events, hold_id, /*grant=*/true) != nullptr;
  if (const HolderState* const holder = HolderOf(report, hold_id)) {
    // Those servers no longer follow the hold, so it is checked again at the end of its lease.
    if (!grant_is_pending) Remember(hold_id);
    end = {.news = end.news, .due = now + holder->expires_in + kReportDelay, .aside = true};
  } else if (!IsInferred(*end.news)) {
    end.state = State::kConfirmed;
  } else if (grant_is_pending || known_.contains(hold_id)) {
    end.state = State::kExpiring;  // unless the event of a release is on its way
    end.due = now + kReportDelay;
  } else {
    GiveUp(end);  // a hold from before the watch, or a leftover of one
  }
}

void NewsTally::GiveUp(Event& event) {
  event.state = State::kDropped;
  if (confirmed_.empty() || confirmed_.back() != nullptr) confirmed_.push_back(nullptr);
}

void NewsTally::Deliver(Events& events) {
  for (Event& event : events) {
    if (event.state == State::kDropped) continue;
    if (event.state != State::kConfirmed) {
      if (event.aside) continue;
      break;
    }
    event.state = State::kDropped;
    confirmed_.push_back(event.news);
    if (event.news->kind == Kind::kWaiting) continue;
    Known& known = Remember(event.news->hold_id);
    known.ended = event.news->kind != Kind::kGranted;
    if (!known.ended) known = {.token = event.news->token, .servers = event.servers};
  }
  std::erase_if(events, [](const Event& event) { return event.state == State::kDropped; });
}

NewsTally::Known& NewsTally::Remember(const SharedText& hold_id) {
  if (!known_.contains(hold_id)) known_order_.push_back(hold_id);
  if (known_order_.size() > limits::kRememberedEnds) {
    known_.erase(known_order_.front());
    known_order_.pop_front();
  }
  return known_[hold_id];
}

void NewsTally::Retain(const std::function<bool(const KeyName&)>& wanted) {
  std::erase_if(pending_, [&](const auto& key) { return !wanted(key.first); });
}

void NewsTally::Clear() {
  pending_.clear();
  known_.clear();
  known_order_.clear();
  waits_.clear();
  waits_order_.clear();
}

}  // namespace holdfast::redlock
