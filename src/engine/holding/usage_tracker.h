// SPDX-License-Identifier: Apache-2.0
//
// Keeps the counts behind quotas right for locks that another daemon can release. It never changes
// who holds a lock.
//
// A sessionless lock, or the session behind a hold of the HTTP API, counts against the limits of
// the daemon that granted it. But any daemon may renew or release it, so this daemon's count can be
// stale. A tenant is the identity whose quotas apply (records/tenant.h).
//
//  * A sessionless lock counts until it is released here or its lease ends. If it counts against a
//    quota, the store is asked when the lease seems to be over.
//  * A request that is over a limit first waits for one check, which asks the store about some of
//    its tenant's locks. It is refused only after that. A tenant has one check at a time. A check
//    that frees nothing is followed by a pause, in which requests are refused at once.
#pragma once

#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"

namespace holdfast::engine {

class UsageTracker {
 public:
  UsageTracker(Context* ctx, Holds* holds) : ctx_(*ctx), holds_(*holds) {}

  // ---- Sessionless locks

  size_t sessionless_locks() const { return locks_.size(); }
  bool HasSessionlessLock(const KeyName& name, const SharedText& owner) const {
    return locks_.find(Id{name, owner}) != locks_.end();
  }

  // The store's responses to a sessionless KeyRequest, a renewal, a force-release and Verify.
  void OnKeyReply(const KeyRequest& request, const StoreReply& reply);
  void OnRenewal(const HoldRef& hold, const StoreReply& reply);
  void OnForced(const ForForce& asked, const StoreReply& reply);
  void OnChecked(const HoldRef& hold, const StoreReply& reply);
  void OnTimer();

  // ---- Checks

  // Whether a waiter that is over a limit waits for a check. The scheduler looks at its key again
  // afterwards.
  bool Defers(Waiter& waiter);
  // The waiter has had room, so it gets another check if it is over a limit again.
  static void Reset(Waiter& waiter) { waiter.quota_check = 0; }
  // Whether a new session waits for a check. If so, `command` is moved from, and TakeReady returns
  // it later.
  bool Defers(const Tenant& tenant, OpenSession& command);
  std::optional<OpenSession> TakeReady();
  void OnChannelClosed(uint64_t channel) { deferred_opens_.erase(channel); }
  void OnChecked(const ForQuotaCheck& asked, const StoreReply& reply);

 private:
  using Id = std::pair<KeyName, SharedText>;  // an owner has one sessionless hold of a key
  using End = std::pair<BootTime, uint64_t>;  // the number breaks ties
  struct Lock {
    Id id;
    SharedText hold_id;
    Tenant* tenant = nullptr;
    End end = {BootTime::Infinite(), 0};  // infinite: it has passed, and the store is being asked
    std::list<Lock*>::iterator in_group;
    bool being_checked = false;
  };
  struct QuotaCheck {
    uint64_t number = 0;
    size_t unanswered = 0;  // 0: the check is over
    bool freed = false;
    BootTime pause_until;
    LocalId last_session = 0;     // the next check goes on after this one
    std::vector<LocalId> keys;    // whose waiters wait for the check
    std::vector<uint64_t> opens;  // the channels of the sessions that wait for it
  };

  Lock* Find(const KeyName& name, const SharedText& owner, const SharedText& hold_id);
  void Add(Tenant* tenant, const HoldRef& asked, const Granted& granted);
  void Extend(Lock& lock, absl::Duration remaining);
  void Remove(const Lock* lock);
  // Asks the store whether the lock is still held.
  void Verify(Lock& lock);

  // The tenant's running check, which begins now if need be. Null: there is none to wait for.
  QuotaCheck* Join(const Tenant* tenant);
  // Up to `count` sessionless locks: new ones first, then those that were checked longest ago.
  std::vector<HoldRef> NextToCheck(const Tenant* tenant, size_t count);
  std::vector<HoldRef> NextOfSessions(const Tenant& tenant, QuotaCheck& check) const;
  void Finish(QuotaCheck& check);

  Context& ctx_;
  Holds& holds_;

  LargeMap<Id, std::unique_ptr<Lock>> locks_;
  absl::btree_map<End, Lock*> by_end_;
  // In these two maps, the null tenant stands for all callers without quotas.
  absl::flat_hash_map<const Tenant*, std::unique_ptr<std::list<Lock*>>> groups_;
  absl::flat_hash_map<const Tenant*, QuotaCheck> checks_;
  uint64_t last_end_ = 0;
  BootTime timer_at_ = BootTime::Infinite();
  absl::flat_hash_map<uint64_t, OpenSession> deferred_opens_;
  std::deque<uint64_t> ready_opens_;
};

}  // namespace holdfast::engine
