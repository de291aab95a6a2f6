// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/bounds.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/count_text.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

absl::Status LimitReached(absl::string_view field, absl::string_view before, size_t bound,
                          absl::string_view after, absl::string_view option) {
  return Fail(
      Reason::kLimitReached, field,
      absl::StrCat(before, " ", CountText(bound), " ", after, ", as many as ", option, " allows"));
}

absl::Status ShareReached(absl::string_view field, absl::string_view option) {
  return Fail(Reason::kLimitReached, field,
              absl::StrCat("little is left of what ", option,
                           " allows, and this connection has its share of it"));
}

}  // namespace

absl::Status Bounds::RoomToWait(const Waiter& waiter, const Key& key, const Shares& waiting,
                                bool reenters) const {
  // Refusing a re-entry stops work that holds the key already: as much room again is left for them.
  const size_t times = reenters ? 2 : 1;
  const EngineOptions& options = turn_.options;
  const Session* session = sessions_.Find(waiter.session);
  if (session != nullptr && session->waiters->size() >= times * options.max_waiters_per_session) {
    return LimitReached("waiters", "this session waits for", options.max_waiters_per_session,
                        "keys", "--max-waiters-per-session");
  }
  // Who does not wait needs a place for as long as the store takes: there is one for who finds a
  // key free, however many wait.
  const size_t for_all = (waiter.waits() ? times : 2) * options.max_waiters;
  if (waiting.all() >= for_all) {
    return LimitReached("waiters", "at this daemon", options.max_waiters, "requests wait",
                        "--max-waiters");
  }
  if (waiting.HasItsShare(waiter.command.head.connection, for_all)) {
    return ShareReached("waiters", "--max-waiters");
  }
  if (key.queue()->waiters.size() >= times * limits::kMaxWaitersPerKey) {
    return Fail(Reason::kLimitReached, "waiters",
                absl::StrCat(CountText(limits::kMaxWaitersPerKey),
                             " requests wait for this key, as many as may"));
  }
  // A bare lease is the store's alone.
  return reenters || session == nullptr ? absl::OkStatus()
                                        : RoomToHold(*session, /*count_tries=*/false);
}

absl::Status Bounds::RoomToHold(const Session& session, bool count_tries) const {
  const EngineOptions& options = turn_.options;
  if (session.holds->size() + (count_tries ? *session.tries : 0) >= options.max_holds_per_session) {
    return LimitReached("holds", "this session holds, or is just taking,",
                        options.max_holds_per_session, "keys", "--max-holds-per-session");
  }
  if (session.resumable() && session.holds->size() >= limits::kMaxHoldsToResume) {
    return Fail(Reason::kLimitReached, "holds",
                absl::StrCat("a session with reconnect_grace may hold ",
                             CountText(limits::kMaxHoldsToResume), " keys"));
  }
  const size_t of_all = holds_.all().size() + (count_tries ? tries_ : 0);
  if (of_all >= options.max_holds) {
    return LimitReached("holds", "the sessions of this daemon hold, or are just taking,",
                        options.max_holds, "keys", "--max-holds");
  }
  if (sessions_.held->HasItsShare(session.connection, options.max_holds)) {
    return ShareReached("holds", "--max-holds");
  }
  return absl::OkStatus();
}

absl::Status Bounds::RoomToTake(const Waiter& waiter) const {
  if (waiter.session == 0 || *waiter.is_trying) return absl::OkStatus();
  const Session& session = *sessions_.Find(waiter.session);
  // What an unconfirmed resume takes cannot be undone (CleanupEpoch).
  if (session.channel == 0 && !session.confirmed()) {
    return absl::UnavailableError("the session has no stream; resume it first");
  }
  absl::Status room = RoomToHold(session, /*count_tries=*/true);
  // Sessions with fewer holds than the average are not the cause.
  if (turn_.now < turn_.overloaded_until && !waiter.is_brought &&
      session.holds->size() >= holds_.all().size() / sessions_.all().size()) {
    room =
        Fail(Reason::kLimitReached, "renewals",
             "renewals are running late, so new locks are refused; retry later, hold fewer locks "
             "or use longer leases");
  }
  const bool reenters =
      !room.ok() && holds_.Of(waiter.session, *waiter.key, waiter.command.owner) != nullptr;
  return reenters ? absl::OkStatus() : room;
}

void Bounds::BeginTry(const Waiter& waiter) {
  if (waiter.session == 0 || *waiter.is_trying) return;
  if (holds_.Of(waiter.session, *waiter.key, waiter.command.owner) != nullptr) return;
  waiter.is_trying.mine() = true;
  ++sessions_.Find(waiter.session)->tries.mine();
  ++tries_;
}

void Bounds::EndTry(const Waiter& waiter) {
  if (!std::exchange(waiter.is_trying.mine(), false)) return;
  --sessions_.Find(waiter.session)->tries.mine();
  --tries_;
}

}  // namespace holdfast::engine
