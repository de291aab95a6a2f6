// SPDX-License-Identifier: Apache-2.0
#include "src/engine/invariants.h"

#include <algorithm>
#include <iterator>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"

namespace holdfast::engine {
namespace {

using Fault = std::optional<std::string>;

// Whether a client, a set or a pending request still knows the hold. Otherwise it would be renewed
// forever.
bool CanBeNamed(const Parts& parts, const Hold& hold) {
  if (hold.lost || hold.being_released() || !hold.partial) return true;
  if (hold.session->ending()) return true;
  const SharedText& wanted = hold.hold_id;
  for (const auto& [id, set] : parts.sets.all()) {
    for (const SetMember& member : set->members) {
      if (member.grant.has_value() && member.grant->hold_id == wanted) return true;
    }
  }
  for (const Reply& reply : parts.ctx.agenda.set_responses()) {
    const auto* grant = std::get_if<Grant>(&reply.result);
    if (grant != nullptr && grant->hold_id == wanted) return true;
  }
  // A pending request of the same owner will either adopt the hold or undo it.
  const auto of_owner = [&](const KeyRequest& request) {
    return request.ref.owner == hold.owner && request.ref.session == hold.session->session_id;
  };
  const RequestQueue& requests = hold.key->requests();
  return std::any_of(requests.list.begin(), requests.list.end(), of_owner) ||
         std::any_of(requests.low_priority.begin(), requests.low_priority.end(), of_owner);
}

// The records that a hold may point to.
absl::flat_hash_set<const void*> KeysAndSessions(const Parts& parts) {
  absl::flat_hash_set<const void*> alive;
  for (const auto& key : parts.ctx.keys.all()) alive.insert(key.get());
  for (const auto& [id, session] : parts.ctx.sessions.all()) alive.insert(session.get());
  return alive;
}

Fault CheckHolds(const Parts& parts) {
  const absl::flat_hash_set<const void*> alive = KeysAndSessions(parts);
  for (const auto& [id, hold] : parts.holds.all()) {
    if (!alive.contains(hold->key)) return absl::StrCat("hold ", hold->hold_id, " has no key");
    const HoldList& ours = hold->key->holds;
    if (std::count(ours.begin(), ours.end(), hold.get()) != 1) return "a key misses a hold of it";
    const Session* const session = hold->session;
    if (!alive.contains(session)) return "a hold outlived its session";
    if (!session->holds.contains(id)) return "a session misses one of its holds";
    if (hold->count == 0) return "a hold without a count";
    if (parts.holds.Named(hold->hold_id) != hold.get()) return "a hold is not found by its id";
    if (hold->renewal.timer_at.is_infinite() && !hold->session->ending()) {
      return absl::StrCat("nobody looks after hold ", hold->hold_id);
    }
    if (hold->renewal.waits && parts.ctx.store_up && parts.watchdog.in_flight() == 0 &&
        !parts.ctx.tasks.WillWakeAll()) {
      return absl::StrCat("nobody renews hold ", hold->hold_id);
    }
    if (!CanBeNamed(parts, *hold)) {
      return absl::StrCat("hold ", hold->hold_id, " is renewed for nobody");
    }
  }
  return std::nullopt;
}

// Whether an earlier request of its owner is in flight, other than the release of its handoff.
bool FollowsOwnRequest(const RequestList& requests, RequestIt at) {
  RequestIt end = at;
  if (at->is_attempt(AttemptKind::kTry) && at != requests.begin() && IsRelease(*std::prev(at))) {
    --end;
  }
  return std::any_of(requests.begin(), end, [&](const KeyRequest& other) {
    return other.in_flight() && !other.ref.owner.empty() && other.ref.owner == at->ref.owner;
  });
}

Fault CheckRequests(const Key& key) {
  const RequestList& requests = key.requests().list;
  const auto in_flight = std::ranges::count_if(requests, &KeyRequest::in_flight);
  if (in_flight != key.requests().in_flight) return "the requests in flight are miscounted";
  for (RequestIt at = requests.begin(); at != requests.end(); ++at) {
    if (at->in_flight() && FollowsOwnRequest(requests, at)) {
      return "two requests of one owner in flight";
    }
    const Waiter* waiter = at->attempt() == nullptr ? nullptr : at->attempt()->waiter;
    if (waiter == nullptr) continue;
    const auto& own = waiter->requests;
    if (std::count(own.begin(), own.end(), at) != 1) return "a waiter does not know its request";
  }
  return std::nullopt;
}

Fault CheckKeys(const Parts& parts) {
  for (const auto& key : parts.ctx.keys.all()) {
    if (!key->is_quiet() && parts.ctx.keys.Find(key->id) != key.get()) {
      return absl::StrCat("key ", key->name.ToString(), " is not found by its id");
    }
    if (key->idle()) return absl::StrCat("key ", key->name.ToString(), " is idle but kept");
    if (Fault fault = CheckRequests(*key)) return fault;
    const bool waits = !key->waiters().empty();
    if (!waits && parts.scheduler.IsSubscribed(*key)) return "a subscription that nobody needs";
    const bool asleep = parts.ctx.store_up && waits && key->schedule().retry_at.is_infinite() &&
                        key->requests().empty();
    if (asleep && !parts.ctx.tasks.WillWakeAll()) {
      return absl::StrCat("nobody wakes the waiters of ", key->name.ToString());
    }
  }
  return std::nullopt;
}

Fault CheckWaiters(const Parts& parts) {
  size_t waiting = 0;
  size_t tries = 0;
  absl::flat_hash_map<LocalId, size_t> of_session;
  for (const auto& [id, waiter] : parts.queue.all()) {
    if (waiter->callers.empty()) return "a waiter whom nobody asks for";
    if (waiter->session != 0 && parts.ctx.sessions.Find(waiter->session) == nullptr) {
      return "a waiter outlived its session";
    }
    if (waiter->waits()) ++waiting;
    if (!waiter->is_trying) continue;
    ++tries;
    ++of_session[waiter->session];
  }
  for (const LocalId session : parts.resumes.TakeoversInFlight()) {
    ++tries;
    ++of_session[session];
  }
  const Telemetry::Gauges gauges = parts.ctx.telemetry.TotalGauges();
  if (gauges.waiters != waiting) return "the gauge of waiters is wrong";
  if (gauges.holds != parts.holds.all().size()) return "the gauge of holds is wrong";
  if (tries != parts.admission.tries()) return "the tries at the store are miscounted";
  for (const auto& [id, session] : parts.ctx.sessions.all()) {
    if (of_session[id] != session->tries) return "a session's tries are miscounted";
  }
  return std::nullopt;
}

Fault CheckSets(const Parts& parts) {
  for (const auto& [id, set] : parts.sets.all()) {
    if (!set->has_pending_member()) return "nobody works on an AcquireAll";
    for (const SetMember& member : set->members) {
      const ReplyTo to{kSetChannel, member.request};
      if (member.request != 0 && parts.queue.Find(to) == nullptr) return "a set waits for nobody";
    }
    if (set->session != 0 && parts.ctx.sessions.Find(set->session) == nullptr) {
      return "an AcquireAll outlived its session";
    }
  }
  return std::nullopt;
}

Fault CheckTenants(const Parts& parts) {
  size_t sessionless = 0;
  for (const auto& [principal, tenant] : parts.ctx.tenants.all()) {
    size_t sessions = 0, holds = 0, tries = 0, waiters = 0;
    for (const auto& [id, session] : parts.ctx.sessions.all()) {
      if (session->tenant != tenant.get()) continue;
      sessions += session->charged ? 1 : 0;
      holds += session->holds.size();
    }
    for (const auto& [id, waiter] : parts.queue.all()) {
      if (waiter->tenant != tenant.get()) continue;
      tries += waiter->counts_as_hold ? 1 : 0;
      waiters += waiter->counts_as_waiter ? 1 : 0;
    }
    if (sessions != tenant->sessions || holds != tenant->session_holds || tries != tenant->tries ||
        waiters != tenant->waiters) {
      return absl::StrCat("the usage of ", principal, " is miscounted");
    }
    sessionless += tenant->sessionless_holds;
  }
  if (sessionless > parts.usage.sessionless_locks()) return "sessionless locks are miscounted";
  return std::nullopt;
}

Fault CheckRights(const Parts& parts) {
  if (parts.ctx.policy == nullptr || parts.ctx.tasks.Has(DeferredTask::Kind::kRevoke))
    return std::nullopt;
  for (const auto& [id, session] : parts.ctx.sessions.all()) {
    if (session->ending()) continue;
    for (const LocalId hold_id : session->holds) {
      const Hold& hold = parts.holds.Get(hold_id);
      if (hold.lost || hold.partial) continue;
      if (!parts.ctx.Allows(session->principal, Action::kAcquire, hold.key->name)) {
        return "a hold outlived its right";
      }
    }
  }
  for (const auto& [id, waiter] : parts.queue.all()) {
    if (!parts.ctx.Allows(waiter->command.head.principal, Action::kAcquire, waiter->key->name)) {
      return "a waiter outlived its right";
    }
  }
  return std::nullopt;
}

}  // namespace

Fault FindInconsistency(const Parts& parts) {
  for (const auto& check :
       {CheckHolds, CheckKeys, CheckWaiters, CheckSets, CheckTenants, CheckRights}) {
    if (Fault fault = check(parts)) return fault;
  }
  return std::nullopt;
}

}  // namespace holdfast::engine
