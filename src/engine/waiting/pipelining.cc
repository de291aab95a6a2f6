// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/pipelining.h"

#include <algorithm>
#include <iterator>

#include "src/base/check.h"
#include "src/base/lock_modes.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {
namespace {

// What the requests at the front of a key's list, which are in flight, mean for another.
struct Flight {
  RequestIt end;  // the first request that is not in flight
  size_t releases = 0;
  size_t others = 0;
  bool has_owner = false;  // one is of the other request's owner
  bool has_try = false;
  bool has_abandoned_try = false;
  bool has_try_acquire = false;  // an attempt for a waiter that does not wait
};

// `ignored` does not count as the owner's.
Flight FlightOf(const Key& key, const SharedText& owner, const KeyRequest* ignored = nullptr) {
  const RequestList& list = key.requests().list;
  Flight flight{.end = list.begin()};
  for (; flight.end != list.end() && flight.end->in_flight(); ++flight.end) {
    const KeyRequest& request = *flight.end;
    ++(IsRelease(request) ? flight.releases : flight.others);
    flight.has_owner |= &request != ignored && !owner.empty() && request.ref.owner == owner;
    const AcquireAttempt* const attempt = request.attempt();
    if (attempt == nullptr) continue;
    const bool is_try = attempt->kind == AttemptKind::kTry;
    flight.has_try |= is_try;
    flight.has_abandoned_try |= is_try && attempt->waiter == nullptr;
    flight.has_try_acquire |= attempt->waiter != nullptr && !attempt->waiter->waits();
  }
  return flight;
}

bool HasRoomForAttempt(const Flight& flight) {
  return flight.others < kMaxInFlightPerKey && !flight.has_owner && !flight.has_abandoned_try;
}

// A sessionless lock has no record, so it is never known to stay.
bool MayBecomeFree(const Key& key) {
  return std::all_of(key.holds.begin(), key.holds.end(),
                     [](const Hold* hold) { return hold->being_released(); });
}

bool CanShareRefusal(const Waiter& waiter) { return waiter.holds_nothing && !waiter.waits(); }

// For a waiter's first attempt, if it is not at the front of the wait queue.
bool ShouldAwaitResponses(const Waiter& waiter, const Flight& flight, const Environment& env) {
  const bool no_room = waiter.key->schedule().no_room;
  // A grace period is no refusal, so it cannot be shared.
  if (CanShareRefusal(waiter) && flight.has_try_acquire && env.grace_until <= env.now &&
      (no_room || RulesOf(waiter.command.mode).alone)) {
    return true;
  }
  return flight.has_try && !no_room && !MayTry(waiter);
}

}  // namespace

std::optional<RequestIt> NextToSend(const Key& key, const Environment& env) {
  const RequestQueue& queue = key.requests();
  const bool all_sent = queue.in_flight == queue.list.size();
  if (all_sent && queue.low_priority.empty()) return std::nullopt;
  if (queue.in_flight == 0) return all_sent ? queue.low_priority.begin() : queue.list.begin();
  if (queue.last_failure != nullptr) return std::nullopt;

  const RequestIt next = all_sent ? queue.low_priority.begin()
                                  : std::ranges::find_if_not(queue.list, &KeyRequest::in_flight);
  const Flight flight = FlightOf(key, next->ref.owner);
  // It is to be repeated, and later ones are still in flight.
  if (flight.releases + flight.others < queue.in_flight) return std::nullopt;
  const AcquireAttempt* const attempt = next->attempt();
  bool may_go = false;
  if (attempt == nullptr) {
    may_go = !flight.has_owner &&
             (IsRelease(*next) ? flight.releases : flight.others) < kMaxInFlightPerKey;
  } else {
    const bool follows_release = IsRelease(*std::prev(flight.end)) && MayBecomeFree(key);
    may_go = HasRoomForAttempt(flight) && !follows_release &&
             !(all_sent && ShouldAwaitResponses(NotNull(attempt->waiter), flight, env));
  }
  return may_go ? std::optional(next) : std::nullopt;
}

Waiter* NextHolder(const Key& key, const KeyRequest& release) {
  const auto found = std::ranges::find_if(
      key.waiters(), [](const Waiter* waiter) { return TryInFlight(*waiter) == nullptr; });
  if (found == key.waiters().end() || !MayTry(**found)) return nullptr;
  Waiter* const next = *found;
  // A retry of what is being undone would be undone with it, if the store refused to do that first.
  if (next->op_id == release.op_id) return nullptr;
  const Flight flight = FlightOf(key, next->command.owner, &release);
  if (!HasRoomForAttempt(flight)) return nullptr;
  // An attempt that may have been applied must be settled first. Otherwise a later undo of the same
  // waiter's probe would revert this grant.
  const auto can_wait = [&](const KeyRequest& other) {
    if (other.is_attempt(AttemptKind::kTry) && other.attempt()->waiter == next) return true;
    return !other.maybe_applied &&
           (other.is_attempt(AttemptKind::kTry) || other.is_attempt(AttemptKind::kProbe));
  };
  if (!std::all_of(flight.end, key.requests().list.end(), can_wait)) return nullptr;
  // If other holds of this daemon remain, the key will not be free, though a permit may be. For a
  // sessionless lock that is unknown.
  const Mode wanted = next->command.mode;
  const auto leaves_room = [&](const Hold* hold) {
    return hold->being_released() ||
           (hold->id != release.hold && RulesOf(wanted).limited && hold->mode == wanted);
  };
  return std::all_of(key.holds.begin(), key.holds.end(), leaves_room) ? next : nullptr;
}

const KeyRequest* TryInFlight(const Waiter& waiter) {
  for (const RequestIt request : waiter.requests) {
    if (request->in_flight() && request->is_attempt(AttemptKind::kTry)) return &*request;
  }
  return nullptr;
}

bool CanHoldTogether(const Waiter& one, const Waiter& other) {
  return CanJoin(one.command.mode, other.command.mode) &&
         one.command.limit == other.command.limit &&
         (one.fifo_number > 0) == (other.fifo_number > 0);
}

bool MayTry(const Waiter& waiter) {
  // Attempts are sent in the order of arrival, so this ends within the requests in flight.
  for (const Waiter* const ahead : waiter.key->waiters()) {
    if (ahead == &waiter) return true;
    if (!waiter.waits() && !ahead->waits()) continue;
    const KeyRequest* const request = TryInFlight(*ahead);
    if (request == nullptr || request->attempt()->speculative || !CanHoldTogether(*ahead, waiter)) {
      return false;
    }
  }
  return false;
}

AttemptKind KindToSend(const AcquireAttempt& attempt) {
  if (attempt.kind == AttemptKind::kReplay) return attempt.kind;
  const Waiter& waiter = NotNull(attempt.waiter);
  if (!MayTry(waiter)) return AttemptKind::kProbe;
  // A mutex goes to its first waiter in a handoff, or by a try that the scheduler adds.
  return waiter.waits() && RulesOf(waiter.command.mode).alone ? attempt.kind : AttemptKind::kTry;
}

bool HasOvertaken(const Waiter& waiter, const KeyRequest& granted) {
  for (const Waiter* const ahead : waiter.key->waiters()) {
    if (ahead == &waiter) break;
    // On a Redlock, responses can overtake each other.
    const KeyRequest* const request = TryInFlight(*ahead);
    if (ahead->waits() && (request == nullptr || request->id > granted.id)) return true;
  }
  return false;
}

bool IsAnsweredBy(const StoreRefusal& refusal, const Waiter& waiter) {
  // A probe is refused even if the key is free, so it answers only those that could not take it.
  return CanShareRefusal(waiter) && waiter.began < refusal.sent &&
         waiter.command.mode == refusal.mode && waiter.command.limit == refusal.limit &&
         (waiter.fifo_number > 0) == refusal.fifo && (refusal.of_try || !MayTry(waiter));
}

}  // namespace holdfast::engine
