// SPDX-License-Identifier: Apache-2.0
#include "client/lib/hold_book.h"

#include <algorithm>
#include <utility>

#include "client/lib/convert.h"

namespace holdfast::client {

namespace {

v1::KnownHold KnownBy(const v1::Grant& grant, const HoldTerms& terms) {
  v1::KnownHold known;
  known.set_namespace_(grant.namespace_());
  known.set_key(grant.key());
  known.set_owner(grant.owner());
  known.set_hold_id(grant.hold_id());
  known.set_mode(grant.mode());
  known.set_limit(terms.limit);
  if (terms.feed > absl::ZeroDuration()) *known.mutable_feed() = ToMessage(terms.feed);
  if (terms.lease > absl::ZeroDuration()) *known.mutable_lease() = ToMessage(terms.lease);
  return known;
}

}  // namespace

void HoldBook::OnGrant(BootTime sent, const v1::Grant& grant, BootTime now,
                       const HoldTerms& terms) {
  Hold* const held = Find(grant.hold_id(), now);
  if (held != nullptr && !held->loss.has_value()) {
    held->count += 1;
    if (terms.lease > held->validity.lease()) *held->known.mutable_lease() = ToMessage(terms.lease);
    held->validity.OnGrantAgain(sent, TimesOf(grant));
    return;
  }
  const HoldValidity validity(sent, TimesOf(grant));
  const bool warns = terms.default_max_hold > absl::ZeroDuration() &&
                     grant.has_max_hold_remaining() && grant.hold_count() <= 1;
  // A re-entry can overtake the release of what was the last grant.
  const auto earlier = holds_.find(grant.hold_id());
  // No resume counts the release of an expired hold, so the daemon may apply it to this grant.
  const bool is_doomed =
      earlier != holds_.end() && earlier->second.count == 0 && !IsListed(earlier->second, now);
  holds_.insert_or_assign(
      grant.hold_id(),
      Hold{.known = KnownBy(grant, terms),
           .validity = validity,
           .heard = now,
           .loss = std::nullopt,
           .unanswered_releases = earlier == holds_.end() ? 0 : earlier->second.unanswered_releases,
           .fencing_token = grant.fencing_token(),
           .note = terms.note,
           .granted = now,
           .min_hold_end = now + terms.min_hold,
           .warn_at = warns ? validity.max_hold_end() - terms.default_max_hold / 5
                            : BootTime::Infinite()});
  Hold& hold =
      *Find(grant.hold_id(), now);  // it may have been on its way for longer than its lease
  if (is_doomed)
    Lose(grant.hold_id(), hold, {.reason = v1::LOSS_REASON_LEASE_EXPIRED, .message = {}});
}

void HoldBook::OnPong(BootTime sent, const PongTimes& pong, BootTime now) {
  Advance(now);
  if (session_over_) return;
  session_.OnPong(sent);
  for (auto& [id, hold] : holds_) {
    // The daemon may have answered the ping before it granted a later one.
    if (!hold.loss.has_value() && hold.heard < sent) hold.validity.OnPong(sent, pong);
  }
}

void HoldBook::OnLost(const std::string& hold_id, v1::LossReason reason) {
  const auto it = holds_.find(hold_id);
  if (it == holds_.end()) return;
  Lose(hold_id, it->second, {.reason = reason, .told = true, .message = {}});
}

void HoldBook::OnResumed(BootTime sent, const v1::SessionOpened& opened, BootTime now) {
  Advance(now);
  if (session_over_) return;
  session_.OnResumed(sent);
  for (const v1::Grant& grant : opened.kept()) {
    const auto it = holds_.find(grant.hold_id());
    // What was over before stays so: somebody else may have held it since.
    if (it == holds_.end() || it->second.loss.has_value()) continue;
    it->second.validity.OnGrantAgain(sent, TimesOf(grant));
  }
  for (const v1::Lost& lost : opened.lost()) OnLost(lost.hold_id(), lost.reason());
}

void HoldBook::ExtendToLeases(BootTime now) {
  Advance(now);
  if (session_over_) return;
  for (const auto& [id, hold] : holds_) {
    if (!hold.expired) session_.ExtendToLeases(hold.validity.until());
  }
}

void HoldBook::OnSessionEnd(const std::string& message, bool told) {
  session_over_ = true;
  for (auto& [id, hold] : holds_) {
    Lose(id, hold, {.reason = v1::LOSS_REASON_SESSION_CLOSED, .told = told, .message = message});
  }
}

bool HoldBook::OnRelease(const std::string& hold_id) {
  const auto it = holds_.find(hold_id);
  if (it == holds_.end() || it->second.count == 0) return false;
  ++it->second.unanswered_releases;
  return --it->second.count > 0;
}

void HoldBook::OnLostAck(const std::string& hold_id) {
  const auto it = holds_.find(hold_id);
  if (it != holds_.end()) it->second.count = 0;
}

void HoldBook::OnGivenBack(const std::string& hold_id) {
  const auto it = holds_.find(hold_id);
  if (it == holds_.end()) return;
  Hold& hold = it->second;
  if (hold.unanswered_releases > 0) --hold.unanswered_releases;
  if (hold.count == 0 && hold.unanswered_releases == 0) holds_.erase(it);
}

void HoldBook::Advance(BootTime now) {
  if (session_.until() <= now) session_over_ = true;
  for (auto& [id, hold] : holds_) Check(id, hold, now);
}

void HoldBook::Check(const std::string& hold_id, Hold& hold, BootTime now) {
  // After ExtendToLeases the two end together, and the hold's own limit is the cause.
  if (session_over_ && session_.until() != hold.validity.until()) {
    Lose(hold_id, hold, {.reason = v1::LOSS_REASON_SESSION_CLOSED, .message = {}});
  }
  if (hold.validity.until() <= now) {
    hold.expired = true;
    Lose(hold_id, hold,
         {.reason = v1::LOSS_REASON_LEASE_EXPIRED,
          .message = {},
          .at_max_hold = hold.validity.at_max_hold()});
  }
}

void HoldBook::Lose(const std::string& hold_id, Hold& hold, Loss loss) {
  if (hold.loss.has_value() || hold.count == 0) return;
  hold.loss = loss;
  lost_.push_back(hold_id);
}

std::vector<std::string> HoldBook::TakeLost() { return std::exchange(lost_, {}); }

BootTime HoldBook::NextDeadline() const {
  if (session_over_) return BootTime::Infinite();
  BootTime next = session_.until();
  for (const auto& [id, hold] : holds_) {
    if (IsLive(hold)) next = std::min(next, hold.validity.until());
  }
  return next;
}

std::vector<std::string> HoldBook::TakeNearMaxHold(BootTime now) {
  std::vector<std::string> ids;
  for (auto& [id, hold] : holds_) {
    if (hold.warn_at > now) continue;
    hold.warn_at = BootTime::Infinite();
    if (IsLive(hold)) ids.push_back(id);
  }
  return ids;
}

BootTime HoldBook::NextMaxHoldWarning() const {
  BootTime next = BootTime::Infinite();
  for (const auto& [id, hold] : holds_) next = std::min(next, hold.warn_at);
  return next;
}

HoldBook::Hold* HoldBook::Find(const std::string& hold_id, BootTime now) {
  if (session_.until() <= now) session_over_ = true;
  const auto it = holds_.find(hold_id);
  if (it == holds_.end() || it->second.count == 0) return nullptr;
  Check(hold_id, it->second, now);
  return &it->second;
}

bool HoldBook::IsHeld(const std::string& hold_id, BootTime now) {
  const Hold* const hold = Find(hold_id, now);
  return hold != nullptr && !hold->loss.has_value();
}

BootTime HoldBook::ValidUntil(const std::string& hold_id, BootTime now) {
  const Hold* const hold = Find(hold_id, now);
  if (hold == nullptr || hold->loss.has_value()) return BootTime();
  return std::min(session_.until(), hold->validity.until());
}

bool HoldBook::EndsAtMaxHold(const std::string& hold_id) const {
  const auto it = holds_.find(hold_id);
  return it != holds_.end() && it->second.validity.at_max_hold() &&
         it->second.validity.until() <= session_.until();
}

std::optional<BootTime> HoldBook::ReleasePendingUntil(const std::string& hold_id) const {
  const auto it = holds_.find(hold_id);
  if (it == holds_.end() || it->second.unanswered_releases == 0) return std::nullopt;
  return session_over_ ? BootTime() : std::min(session_.until(), it->second.validity.until());
}

std::optional<Loss> HoldBook::LossOf(const std::string& hold_id, BootTime now) {
  const Hold* const hold = Find(hold_id, now);
  return hold != nullptr ? hold->loss : std::nullopt;
}

bool HoldBook::IsExpired(const std::string& hold_id, BootTime now) {
  const Hold* const hold = Find(hold_id, now);
  return hold == nullptr || hold->expired || session_over_;
}

const v1::KnownHold* HoldBook::KnownAs(const std::string& hold_id) const {
  const auto it = holds_.find(hold_id);
  return it == holds_.end() || it->second.count == 0 ? nullptr : &it->second.known;
}

bool HoldBook::IsListed(const Hold& hold, BootTime now) const {
  return now < (keeps_expired_ ? hold.validity.hard_until() : hold.validity.until());
}

size_t HoldBook::KnownCount(BootTime now) const {
  return static_cast<size_t>(
      std::ranges::count_if(holds_, [&](const auto& item) { return IsListed(item.second, now); }));
}

bool HoldBook::IsAnyInUse(BootTime now) const {
  return std::ranges::any_of(holds_, [&](const auto& item) {
    return item.second.count > 0 && IsListed(item.second, now);
  });
}

std::vector<v1::KnownHold> HoldBook::Known(BootTime now) const {
  std::vector<v1::KnownHold> known;
  known.reserve(holds_.size());
  for (const auto& [id, hold] : holds_) {
    if (!IsListed(hold, now)) continue;
    known.push_back(hold.known);
    known.back().set_count(hold.count + hold.unanswered_releases);
    if (!IsLive(hold) || now >= std::min(session_.until(), hold.validity.until())) continue;
    v1::ValidGrant& valid = *known.back().mutable_valid();
    valid.set_fencing_token(hold.fencing_token);
    valid.set_note(hold.note);
    *valid.mutable_held_for() = ToMessage(now - hold.granted);
    if (const BootTime end = hold.validity.max_hold_end(); !end.is_infinite()) {
      *valid.mutable_max_hold_remaining() = ToMessage(end - now);
    }
    if (hold.min_hold_end > now) {
      *valid.mutable_min_hold_remaining() = ToMessage(hold.min_hold_end - now);
    }
  }
  return known;
}

std::string HoldBook::FirstToEnd() const {
  std::string first;
  BootTime end = BootTime::Infinite();
  for (const auto& [id, hold] : holds_) {
    if (!IsLive(hold) || hold.validity.until() > end) continue;
    first = id;
    end = hold.validity.until();
  }
  return first;
}

std::optional<absl::Duration> HoldBook::ShortestLease() const {
  std::optional<absl::Duration> shortest;
  for (const auto& [id, hold] : holds_) {
    if (!IsLive(hold)) continue;
    shortest = std::min(shortest.value_or(absl::InfiniteDuration()), hold.validity.first_lease());
  }
  return shortest;
}

}  // namespace holdfast::client
