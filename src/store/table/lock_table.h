// SPDX-License-Identifier: Apache-2.0
//
// The lock rules: every operation of src/base/store_types.h, applied synchronously in memory. The
// table reads no clock and no file. It is the reference for all stores and the oracle of the
// simulations.
//
//   LockTable table(&tokens);
//   StoreReply reply = table.Apply(request, now, followed);
//   for (const LockTable::Freed& freed : table.TakeFreed()) ...   // wake the waiters
//
// A free key has no record. An expired hold is dropped when its key is next used, or by
// DropExpired.
//
// Not thread-safe. `now` must never decrease between calls.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_set.h"
#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/store/table/event_buffer.h"
#include "src/store/table/key_line.h"
#include "src/store/table/lock_record.h"
#include "src/store/table/token_source.h"

namespace holdfast::table {

// Is notified before each change of a record. `before` is null for a new record.
class TableObserver {
 public:
  virtual ~TableObserver() = default;
  virtual void BeforeChange(const KeyName& name, const KeyRecord* before) = 0;
};

// A minimum hold can block a key for a day after its session has gone, so no session's quota bounds
// it. Once this many keys have one or are otherwise blocked, acquires with `min_hold` are refused.
inline constexpr size_t kMaxKeptKeys = 100'000;

class LockTable {
 public:
  // Both must outlive the table.
  explicit LockTable(TokenSource* tokens, TableObserver* observer = nullptr);

  // Applies any request that has a response. The caller manages subscriptions: SubscribeOp only
  // returns Subscribed, and TakeFreed lists the keys whose waiters to wake. `followed`: the next
  // request belongs to the same atomic step (FollowsRelease).
  StoreReply Apply(const StoreRequest& request, BootTime now, bool followed = false);

  // Records a heartbeat. A daemon with waiters needs one every kDaemonBeat; an AcquireOp counts.
  void Beat(const SharedText& daemon, BootTime now) { lines_.Beat(daemon, now); }

  // Before `until`, a new ownership is refused with InGrace. Existing holds can still be reentered,
  // renewed and released.
  void SetGrace(BootTime until) { grace_until_ = until; }

  // While `retry_in` is above zero, an acquire that needs a new token is Busy for that long. It
  // serves PostgreSQL, where an application's open transaction can pin a key: keep it from getting
  // a new owner.
  void SetPinned(absl::Duration retry_in) { pinned_for_ = retry_in; }
  // A hold with a token below `token` keeps its key until that time if it expires or times out.
  void SetProtected(int64_t token, BootTime until) {
    protected_token_ = token;
    protected_until_ = until;
  }

  // Drops the expired holds of at most `max` keys, and returns the number of keys.
  size_t DropExpired(BootTime now, size_t max);
  // When DropExpired next has work; infinite if nothing expires.
  BootTime NextExpiry() const;

  // A key became free or has room for another owner. If `daemon` is set, it is reserved for it.
  struct Freed {
    KeyName name;
    SharedText daemon;
  };
  // Returns the keys that were freed since the last call, in order.
  std::vector<Freed> TakeFreed() { return std::exchange(freed_, {}); }

  // The watch events. A WatchOp starts their collection.
  EventBuffer& news() { return news_; }

  // The wait queues, for a store that keeps them in its records.
  KeyLines& lines() { return lines_; }

  // The record, including expired holds; null if there is none.
  const KeyRecord* Find(const KeyName& name) const;
  // The stored data under this name is not a lock. Requests for it fail with kWrongType, and do not
  // change it.
  void MarkWrongType(KeyName name) { wrong_type_keys_.insert(std::move(name)); }
  // Replaces a record, or removes it if `record` is unset. The observer is not notified.
  void Restore(const KeyName& name, std::optional<KeyRecord> record);

  size_t size() const { return entries_.size(); }

 private:
  using Result = decltype(StoreReply::result);

  struct Entry {
    KeyRecord record;
    uint64_t number = 0;     // unique among all entries
    BootTime due;            // with `number`, its key in expiries_
    bool is_kept = false;    // it counts in kept_keys_
    bool is_sorted = false;  // it is in names_
  };
  using Entries = LargeMap<KeyName, std::unique_ptr<Entry>>;

  Result Do(const AcquireOp& op, BootTime now);
  Result Do(const ReleaseOp& op, BootTime now);
  Result Do(const PassOnOp& op, BootTime now);
  Result Do(const RenewOp& op, BootTime now);
  Result Do(const ForceOp& op, BootTime now);
  Result Do(const InspectOp& op, BootTime now);
  Result Do(const ListOp& op, BootTime now);
  Result Do(const SubscribeOp& /*op*/, BootTime /*now*/) { return Subscribed{}; }
  Result Do(const UnsubscribeOp& op, BootTime now);
  Result Do(const WatchOp& op, BootTime now);
  Result Do(const UnwatchOp& op, BootTime now);
  Result Do(const TellOp& op, BootTime now);
  Result Do(const ReclaimedOp& op, BootTime now);

  // One for each operation of an AcquireOp.
  Result Acquire(const AcquireOp& op, KeyRecord* record, BootTime now);
  static Result Probe(const AcquireOp& op, const KeyRecord* record, BootTime now);
  Result Replay(const AcquireOp& op, BootTime now);  // and a TakeOver
  Result Reclaim(const AcquireOp& op, const operation::Reclaim& reclaim, BootTime now);

  // Returns the owner's hold in this session, raised to the epoch of `ref`. Null if there is none,
  // or its epoch is greater.
  const HoldRecord* RaiseEpoch(KeyRecord* record, const HoldRef& ref, BootTime now);
  // Handles a retry or a reentry, and leaves the rest to Acquire or Probe. It does not change the
  // wait queue.
  Result Attempt(const AcquireOp& op, BootTime now);
  void Dequeue(const KeyName& name, const operation::Attempt& attempt, Granted& granted,
               BootTime now);
  void Enqueue(const AcquireOp& op, BootTime now);
  // For a key without holders: Busy if a waiter must go first, or nullopt to go on. Ends a
  // reservation for the requesting daemon.
  std::optional<Result> CheckReservation(const AcquireOp& op, KeyRecord*& record, BootTime now);
  // For a request that has room beside the holders: Busy if another waiter must go first.
  std::optional<Busy> YieldToEarlier(const AcquireOp& op, const KeyRecord& record, BootTime now);
  // Reserves a free key for the first waiter. Returns its daemon, or an empty string if there is
  // none.
  SharedText HandOff(const KeyName& name, BootTime now);
  void HandOff(const KeyName& name, Released& released, BootTime now);
  // Frees a key that was reserved for a daemon.
  void EndReservation(const KeyName& name, BootTime now);
  Result Reenter(const AcquireOp& op, KeyRecord& record, const HoldRecord* mine, BootTime now);
  // Grants the key to a new owner, alone or beside others.
  Result GrantNew(const AcquireOp& op, BootTime now);

  // Drops the key's expired holds and returns its record; null if nothing is left.
  KeyRecord* ExpireAndFind(const KeyName& name, BootTime now);
  // BeginChange and EndChange surround each change of a record. They notify the observer, update
  // the expiry index, and remove a record that has become empty.
  KeyRecord& BeginChange(const KeyName& name);
  // Also returns whether the entry is new.
  std::pair<Entry*, bool> FindOrAdd(const KeyName& name);
  void SortLatestNames();
  void Remove(Entries::iterator at);
  void EndChange(const KeyName& name, BootTime now, bool permit_freed = false);
  void Index(const KeyName& name, Entry& entry);
  std::optional<StoreFailure> CheckHoldLimits(const KeyRecord* record, const AcquireOp& op) const;

  BootTime ProtectionOf(const KeyRecord& record, const HoldRecord& hold) const;

  TokenSource* const tokens_;
  TableObserver* const observer_;
  BootTime grace_until_;
  absl::Duration pinned_for_;
  int64_t protected_token_ = 0;
  BootTime protected_until_;
  Entries entries_;
  uint64_t last_number_ = 0;
  // The sorted keys, for ListOp. New keys are added in batches, because most are gone by then.
  absl::btree_set<KeyName> names_;
  std::vector<KeyName> latest_names_;
  // One for each entry. The number breaks ties, which are common, more cheaply than the name.
  absl::btree_map<std::pair<BootTime, uint64_t>, KeyName> expiries_;
  absl::flat_hash_set<KeyName> wrong_type_keys_;
  KeyLines lines_;
  size_t kept_keys_ = 0;           // how many keys count towards kMaxKeptKeys
  bool followed_ = false;          // the argument of the running Apply()
  bool defers_handoff_ = false;    // this request freed a key that the next one acquires
  bool handoff_deferred_ = false;  // the previous request did so
  std::vector<Freed> freed_;
  EventBuffer news_;
};

}  // namespace holdfast::table
