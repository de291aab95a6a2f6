// SPDX-License-Identifier: Apache-2.0
//
// The rules by which a key's requests travel to the store together. They only read the key's
// record; scheduler.h acts on them.
//
// A store applies a key's requests in the order in which they are sent, so a request need not wait
// for the responses to earlier ones. It does wait in these cases:
//  * Its owner has a request in flight. A hold remembers few op ids, so the repeat of a whole batch
//    could be counted twice. And a request whose response was lost must be repeated or undone
//    before its owner's next one.
//  * The store has failed a request of the key. They go one at a time until one succeeds.
//  * It is an attempt, and the key may be held only by a grant that will be undone.
//  * It is an attempt, and the store would take it for a handoff from the release in front of it.
//  * It is a probe, and the tries in flight may yet make its waiter the first.
//  * It is a try-acquire that one refusal can answer together with others.
#pragma once

#include <cstddef>
#include <optional>

#include "src/base/limits.h"
#include "src/engine/records/key.h"
#include "src/engine/records/key_request.h"
#include "src/engine/records/waiter.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// For releases, and again for all other requests, so that neither kind waits for the other. With
// more, deadlock detection would take the key's holders for unknown.
inline constexpr size_t kMaxInFlightPerKey = limits::kMaxSettledSteps;

// The key's next request, from either of its lists, if that may be sent now.
std::optional<RequestIt> NextToSend(const Key& key, const Environment& env);

// The waiter whose try may go right behind this release, which has just been sent. Null: none.
Waiter* NextHolder(const Key& key, const KeyRequest& release);

// Null: the waiter has no try in flight.
const KeyRequest* TryInFlight(const Waiter& waiter);

// Whether both can hold the key at once, and the store orders them alike.
bool CanHoldTogether(const Waiter& one, const Waiter& other);

// Whether the waiter may take the key now. It may if it is the first; or if it can hold together
// with all in front of it, and their tries are in flight and likely to succeed. A try-acquire also
// passes other try-acquires.
bool MayTry(const Waiter& waiter);

// Whether the attempt goes to the store as a try or a probe, if it is sent now.
AttemptKind KindToSend(const AcquireAttempt& attempt);

// Whether a waiter in front was refused, although this later try has been granted. That happens if
// another daemon releases in between.
bool HasOvertaken(const Waiter& waiter, const KeyRequest& granted);

// Whether the refusal is also the answer to this waiter: a try-acquire with the same terms that
// arrived before the refused request was sent, and that can be neither a re-entry nor a retry.
bool IsAnsweredBy(const StoreRefusal& refusal, const Waiter& waiter);

}  // namespace holdfast::engine
