// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/admission.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/count_text.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

absl::Status LimitReached(absl::string_view field, absl::string_view subject, size_t bound,
                          absl::string_view unit, absl::string_view option) {
  return Fail(Reason::kLimitReached, field,
              absl::StrCat(subject, " has reached its limit of ", CountText(bound), " ", unit, " (",
                           option, ")"));
}

absl::Status ShareReached(absl::string_view field, absl::string_view option) {
  return Fail(Reason::kLimitReached, field,
              absl::StrCat("this daemon is near the limit of ", option,
                           ", and this connection has used its share"));
}

}  // namespace

absl::Status Admission::ChargeRate(const CommandHead& head, size_t keys) {
  Tenant* const tenant = ctx_.tenants.Of(head.principal);
  if (tenant == nullptr) return absl::OkStatus();
  const size_t rate = tenant->quotas.acquires_per_second;
  if (rate == Quotas::kUnlimited) return absl::OkStatus();
  if (rate == 0) return tenant->Exceeded(kRateQuota);
  if (std::exchange(tenant->rate_in_bucket, rate) != rate) tenant->rate_paid_until = {};
  // A token bucket that holds one second's acquires. A set may overdraw it, or a set that is larger
  // than the bucket could never be admitted.
  constexpr int64_t kSecondNs = 1'000'000'000;
  const int64_t cost_ns = kSecondNs / static_cast<int64_t>(rate);
  const int64_t paid_until_ns = std::max(tenant->rate_paid_until, ctx_.now).nanos();
  const int64_t early_ns = paid_until_ns - ctx_.now.nanos() + cost_ns - kSecondNs;
  if (early_ns > 0) {
    return tenant->Exceeded(kRateQuota,
                            absl::Ceil(absl::Nanoseconds(early_ns), absl::Milliseconds(1)));
  }
  tenant->rate_paid_until =
      BootTime::FromNanos(paid_until_ns + cost_ns * static_cast<int64_t>(keys));
  return absl::OkStatus();
}

absl::Status Admission::RoomToWait(const Waiter& waiter, const Key& key,
                                   const ConnectionShares& waiting, bool reenters) const {
  // Refusing a re-entry would stop work that already holds the key, so re-entries get twice the
  // room.
  const size_t times = reenters ? 2 : 1;
  const EngineOptions& options = ctx_.options;
  const Session* session = ctx_.sessions.Find(waiter.session);
  if (session != nullptr && session->waiters.size() >= times * options.max_waiters_per_session) {
    return LimitReached("waiters", "this session", options.max_waiters_per_session,
                        "waiting requests", "--max-waiters-per-session");
  }
  // A try-acquire is a waiter only while the store responds. It gets twice the room too, so that it
  // can acquire a free key however many others wait.
  const size_t for_all = (waiter.waits() ? times : 2) * options.max_waiters;
  if (waiting.all() >= for_all) {
    return LimitReached("waiters", "this daemon", options.max_waiters, "waiting requests",
                        "--max-waiters");
  }
  if (waiting.HasUsedShare(waiter.command.head.connection, for_all)) {
    return ShareReached("waiters", "--max-waiters");
  }
  if (key.waiters().size() >= times * limits::kMaxWaitersPerKey) {
    return Fail(Reason::kLimitReached, "waiters",
                absl::StrCat("this key has reached its limit of ",
                             CountText(limits::kMaxWaitersPerKey), " waiting requests"));
  }
  // The limits on holds of sessions do not apply to a sessionless lock.
  return reenters || session == nullptr ? absl::OkStatus()
                                        : RoomToHold(*session, /*count_tries=*/false);
}

absl::Status Admission::RoomToHold(const Session& session, bool count_tries) const {
  const EngineOptions& options = ctx_.options;
  if (session.holds.size() + (count_tries ? session.tries : 0) >= options.max_holds_per_session) {
    return LimitReached("holds", "this session", options.max_holds_per_session,
                        "locks held or being acquired", "--max-holds-per-session");
  }
  if (session.MustFitInResume() && session.holds.size() >= limits::kMaxHoldsToResume) {
    return Fail(Reason::kLimitReached, "holds",
                absl::StrCat("a session with reconnect_grace may hold at most ",
                             CountText(limits::kMaxHoldsToResume), " keys"));
  }
  const size_t of_all = holds_.all().size() + (count_tries ? tries_ : 0);
  if (of_all >= options.max_holds) {
    return LimitReached("holds", "this daemon", options.max_holds,
                        "session locks held or being acquired", "--max-holds");
  }
  if (holds_.shares().HasUsedShare(session.connection, options.max_holds)) {
    return ShareReached("holds", "--max-holds");
  }
  return absl::OkStatus();
}

bool Admission::Reenters(const Waiter& waiter) const {
  if (waiter.owner_is_new) return false;
  const SharedText& owner = waiter.command.owner;
  return waiter.session == 0 ? usage_.HasSessionlessLock(waiter.key->name, owner)
                             : Holds::Of(waiter.session, *waiter.key, owner) != nullptr;
}

bool Admission::ReentersAnotherSession(const Waiter& waiter) const {
  if (waiter.owner_is_new) return false;
  const SharedText& owner = waiter.command.owner;
  return usage_.HasSessionlessLock(waiter.key->name, owner) ||
         std::ranges::any_of(waiter.key->holds, [&](const Hold* hold) {
           return hold->owner == owner && !hold->lost && !hold->being_released();
         });
}

absl::Status Admission::QuotaToHold(const Waiter& waiter, bool count_tries) const {
  const Tenant* const tenant = waiter.tenant;
  const size_t bound = ctx_.options.max_sessionless_holds;
  const bool over_quota =
      tenant != nullptr &&
      tenant->holds() + (count_tries ? tenant->tries : 0) >= tenant->quotas.holds;
  const bool over_bound =
      waiter.session == 0 && usage_.sessionless_locks() + sessionless_tries_ >= bound;
  if (!over_quota && !over_bound) return absl::OkStatus();
  // A replay asks for a hold that exists already.
  if (waiter.counts_as_hold || waiter.replay_only || Reenters(waiter)) return absl::OkStatus();
  if (!over_bound && ReentersAnotherSession(waiter)) return absl::OkStatus();

  if (over_quota) return tenant->Exceeded(kHoldsQuota);
  return LimitReached("holds", "this daemon", bound, "sessionless locks",
                      "--max-sessionless-holds");
}

absl::Status Admission::RoomToAcquire(const Waiter& waiter, bool count_tenants_tries) const {
  if (waiter.tenant != nullptr || waiter.session == 0) {
    if (absl::Status quota = QuotaToHold(waiter, count_tenants_tries); !quota.ok()) return quota;
  }
  if (waiter.session == 0 || waiter.is_trying) return absl::OkStatus();
  const Session& session = ctx_.sessions.Get(waiter.session);
  // A grant to an unconfirmed resume cannot be undone (CleanupEpoch).
  if (session.channel() == 0 && !session.confirmed()) {
    return absl::UnavailableError("the session has no stream; resume it first");
  }
  absl::Status room = RoomToHold(session, /*count_tries=*/true);
  // Sessions with fewer holds than the average are not the cause.
  if (ctx_.now < ctx_.overloaded_until &&
      session.holds.size() >= holds_.all().size() / ctx_.sessions.all().size()) {
    room =
        Fail(Reason::kLimitReached, "renewals",
             "renewals are running late, so new locks are refused; retry later, hold fewer locks "
             "or use longer leases");
  }
  const bool reenters =
      !room.ok() && Holds::Of(waiter.session, *waiter.key, waiter.command.owner) != nullptr;
  return reenters ? absl::OkStatus() : room;
}

bool Admission::HasSpareRoom(const Waiter& waiter) const {
  const auto is_spare = [](size_t holds, size_t tries, size_t limit) {
    return holds + 2 * (tries + 1) <= limit;
  };
  const Tenant* const tenant = waiter.tenant;
  if (tenant != nullptr && !is_spare(tenant->holds(), tenant->tries, tenant->quotas.holds)) {
    return false;
  }
  const EngineOptions& options = ctx_.options;
  if (waiter.session == 0) {
    return is_spare(usage_.sessionless_locks(), sessionless_tries_, options.max_sessionless_holds);
  }
  const Session& session = ctx_.sessions.Get(waiter.session);
  const size_t of_session = session.MustFitInResume()
                                ? std::min(options.max_holds_per_session, limits::kMaxHoldsToResume)
                                : options.max_holds_per_session;
  return is_spare(session.holds.size(), session.tries, of_session) &&
         is_spare(holds_.all().size(), tries_, options.max_holds);
}

bool Admission::AwaitsQuotaCheck(Waiter& waiter) {
  if (waiter.tenant == nullptr && waiter.session != 0) return false;
  return !QuotaToHold(waiter, /*count_tries=*/true).ok() && usage_.Defers(waiter);
}

void Admission::BeginTry(Waiter& waiter) {
  UsageTracker::Reset(waiter);
  const bool bounded = waiter.tenant != nullptr || waiter.session == 0;
  if (bounded && !waiter.counts_as_hold && !waiter.replay_only && !Reenters(waiter)) {
    waiter.counts_as_hold = true;
    if (waiter.tenant != nullptr) ++waiter.tenant->tries;
    if (waiter.session == 0) ++sessionless_tries_;
  }
  if (waiter.session == 0 || waiter.is_trying) return;
  if (Holds::Of(waiter.session, *waiter.key, waiter.command.owner) != nullptr) return;
  waiter.is_trying = true;
  ++ctx_.sessions.Get(waiter.session).tries;
  ++tries_;
}

absl::Status Admission::BeginTakeOver(Session& session) {
  absl::Status room = RoomToHold(session, /*count_tries=*/true);
  if (!room.ok()) return room;
  ++session.tries;
  ++tries_;
  return room;
}

void Admission::EndTakeOver(LocalId id) {
  if (Session* const session = ctx_.sessions.Find(id)) --session->tries;
  --tries_;
}

absl::Status Admission::BeginWait(Waiter& waiter) {
  Tenant* const tenant = waiter.tenant;
  if (tenant == nullptr || waiter.counts_as_waiter || Reenters(waiter)) return absl::OkStatus();
  if (tenant->waiters >= tenant->quotas.waiters) {
    return ReentersAnotherSession(waiter) ? absl::OkStatus() : tenant->Exceeded(kWaitersQuota);
  }
  waiter.counts_as_waiter = true;
  ++tenant->waiters;
  return absl::OkStatus();
}

void Admission::EndWait(Waiter& waiter) {
  if (std::exchange(waiter.counts_as_waiter, false)) --waiter.tenant->waiters;
}

void Admission::EndTry(Waiter& waiter) {
  if (std::exchange(waiter.counts_as_hold, false)) {
    if (waiter.tenant != nullptr) --waiter.tenant->tries;
    if (waiter.session == 0) --sessionless_tries_;
  }
  if (!std::exchange(waiter.is_trying, false)) return;
  --ctx_.sessions.Get(waiter.session).tries;
  --tries_;
}

}  // namespace holdfast::engine
