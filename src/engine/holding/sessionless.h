// SPDX-License-Identifier: Apache-2.0
//
// Counts the sessionless locks that this daemon has granted, so that they can be bounded. The
// locks themselves live in the store only; nothing here changes who holds one.
//
// A lock counts until it is released or its lease ends. Its holder may renew or release it through
// another daemon, so the store is asked about a few locks at a bound (quota_checks.h), and about a
// lock that counts against a quota when its lease seems to be over.
#pragma once

#include <list>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/outbox.h"
#include "src/engine/records/step.h"
#include "src/engine/records/tenant.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Sessionless {
 public:
  Sessionless(Turn* turn, Outbox* outbox, Timers* timers)
      : turn_(*turn), outbox_(*outbox), timers_(*timers) {}

  size_t size() const { return locks_.size(); }
  bool IsHeld(const KeyName& name, const SharedText& owner) const {
    return locks_.find(Id{name, owner}) != locks_.end();
  }

  // The store's responses to a step that has no session, a renewal, a force-release, and a question
  // of this part.
  void OnStep(const Step& step, const StoreReply& reply);
  void OnRenewal(const HoldRef& hold, const StoreReply& reply);
  void OnForced(const ForForce& asked, const StoreReply& reply);
  void OnChecked(const HoldRef& hold, const StoreReply& reply);
  void OnTimer();

  // Up to `count` locks of this tenant, which may be null: new ones first, then those that were
  // returned longest ago.
  std::vector<HoldRef> NextToCheck(const Tenant* tenant, size_t count);

 private:
  using Id = std::pair<KeyName, SharedText>;  // an owner has one sessionless hold on a key
  using End = std::pair<BootTime, uint64_t>;  // the number breaks ties
  struct Lock {
    Id id;
    SharedText hold_id;
    const Tenant* tenant = nullptr;
    End end = {BootTime::Infinite(), 0};  // infinite: passed, and the store is being asked
    std::list<Lock*>::iterator in_group;
    bool being_checked = false;
  };

  Lock* Find(const KeyName& name, const SharedText& owner, const SharedText& hold_id);
  void Add(const Tenant* tenant, const HoldRef& asked, const Granted& granted);
  void Extend(Lock& lock, absl::Duration remaining);
  void Remove(const Lock* lock);
  void Check(Lock& lock);

  Turn& turn_;
  Outbox& outbox_;
  Timers& timers_;
  LargeMap<Id, std::unique_ptr<Lock>> locks_;
  absl::btree_map<End, Lock*> by_end_;
  absl::flat_hash_map<const Tenant*, std::unique_ptr<std::list<Lock*>>> groups_;  // as NextToCheck
  uint64_t last_end_ = 0;
  BootTime timer_at_ = BootTime::Infinite();
};

}  // namespace holdfast::engine
