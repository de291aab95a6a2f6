// SPDX-License-Identifier: Apache-2.0
//
// The lock table: every operation of src/base/store_types.h, carried out at
// once in memory. It reads no clock and no file, so it is the reference of what
// a store does, and the oracle of the simulations.
//
//   LockTable table(&tokens);
//   StoreReply reply = table.Apply(request, now, followed);
//   for (const LockTable::Freed& freed : table.TakeFreed()) ...   // wake who waits for it
//
// Memory: one record per key that is held or kept back, and none for others. A
// hold that is over is dropped when its key is touched, or by DropExpired.
//
// Threading: none; one thread at a time. Time never goes back between calls.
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
#include "src/store/table/key_lines.h"
#include "src/store/table/lock_record.h"
#include "src/store/table/news_desk.h"
#include "src/store/table/token_source.h"

namespace holdfast::table {

// Hears of each change before it is made; `before` is null for a new record.
class TableObserver {
 public:
  virtual ~TableObserver() = default;
  virtual void BeforeChange(const KeyName& name, const KeyRecord* before) = 0;
};

// A min_hold may keep a key for a day, with nobody there whom it could be counted for. So many keys
// may be kept back, or held with one, before another is refused; what asks for none goes on.
inline constexpr size_t kMaxKeptKeys = 100'000;

class LockTable {
 public:
  // Both must outlive the table.
  explicit LockTable(TokenSource* tokens, TableObserver* observer = nullptr);

  // Carries out any request that HasAnswer(). Subscriptions are the caller's
  // business: SubscribeOp is answered Subscribed, and TakeFreed says who to wake.
  // `followed`: the next request is in the same step (FollowsRelease).
  StoreReply Apply(const StoreRequest& request, BootTime now, bool followed = false);

  // The daemon lives. One that stands in a line has to say so every kDaemonBeat, or by an
  // AcquireOp.
  void Beat(const SharedText& daemon, BootTime now) { lines_.Beat(daemon, now); }

  // Before `until` no new ownership is granted (InGrace). What is held can be
  // taken once more by its owner, renewed and released.
  void SetGrace(BootTime until) { grace_until_ = until; }

  // While `retry_in` is above zero, an acquire that needs a new token is Busy for that long.
  void SetPinned(absl::Duration retry_in) { pinned_for_ = retry_in; }

  // Drops what is over, of at most `max` keys. Answers of how many.
  size_t DropExpired(BootTime now, size_t max);
  // When DropExpired will find something; infinite: not before another change.
  BootTime NextExpiry() const;

  // A key became free, or got room; for `daemon` alone where that is set.
  struct Freed {
    KeyName name;
    SharedText daemon;
  };
  // Those since the last call, in order.
  std::vector<Freed> TakeFreed() { return std::exchange(freed_, {}); }

  // WatchOp opens it.
  NewsDesk& news() { return news_; }

  // Who waits where. For whoever keeps the lines elsewhere.
  KeyLines& lines() { return lines_; }

  // What is stored under the name, over or not; null: nothing.
  const KeyRecord* Find(const KeyName& name) const;
  // Something that is no lock is stored under the name: who asks for it is told so, and nothing
  // is done with it.
  void LeaveAlone(KeyName name) { no_locks_.insert(std::move(name)); }
  // Sets or (nullopt) removes a record as it is. The observer is not told.
  void Restore(const KeyName& name, std::optional<KeyRecord> record);

  size_t size() const { return entries_.size(); }

 private:
  using Result = decltype(StoreReply::result);

  struct Entry {
    KeyRecord record;
    uint64_t number = 0;      // of the entries that there were
    BootTime due;             // with it, its place in expiries_
    bool keeps_back = false;  // and counted in kept_keys_
    bool is_sorted = false;   // into names_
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

  // The owner's hold in this session, raised to the epoch of `ref`; null: there is none to reach.
  const HoldRecord* RaiseEpoch(KeyRecord* record, const HoldRef& ref, BootTime now);
  // Answers a retry or a re-entry, and leaves the rest to Acquire or Probe. It does not touch the
  // wait queue.
  Result Attempt(const AcquireOp& op, BootTime now);
  void LeaveLine(const KeyName& name, const operation::Attempt& attempt, Granted& granted,
                 BootTime now);
  void StandInLine(const AcquireOp& op, BootTime now);
  // What is to be done before a request for a key that nobody holds: nullopt where it may be taken.
  std::optional<Result> MindLine(const AcquireOp& op, KeyRecord*& record, BootTime now);
  // For a request that has room beside the holders: Busy if another waiter must go first.
  std::optional<Busy> YieldToEarlier(const AcquireOp& op, const KeyRecord& record, BootTime now);
  // The key is wholly free: keeps it for the first in line. Answers of that daemon; empty:
  // nobody's.
  SharedText HandOn(const KeyName& name, BootTime now);
  void HandOn(const KeyName& name, Released& released, BootTime now);
  // The key was kept for a daemon, and is free now.
  void EndReservation(const KeyName& name, BootTime now);
  Result TakeAgain(const AcquireOp& op, KeyRecord& record, const HoldRecord* mine, BootTime now);
  // For an owner who holds nothing of the key: alone, or beside others.
  Result TakeNew(const AcquireOp& op, BootTime now);

  // Drops what is over of a key; null where nothing is left.
  KeyRecord* Settle(const KeyName& name, BootTime now);
  // Around each change of a record: tells the observer; puts it in its place
  // among the expiries, or removes it when nothing is left of it.
  KeyRecord& BeginChange(const KeyName& name);
  // And whether it is new.
  std::pair<Entry*, bool> Make(const KeyName& name);
  void SortLatestNames();
  void Remove(Entries::iterator at);
  void EndChange(const KeyName& name, BootTime now, bool permit_freed = false);
  void Index(const KeyName& name, Entry& entry);
  std::optional<StoreFailure> Hindrance(const KeyRecord* record, const AcquireOp& op) const;

  TokenSource* const tokens_;
  TableObserver* const observer_;
  BootTime grace_until_;
  absl::Duration pinned_for_;
  Entries entries_;
  uint64_t last_number_ = 0;
  // Of the entries, for List. The latest are not sorted in yet: most are gone before that is done.
  absl::btree_set<KeyName> names_;
  std::vector<KeyName> latest_names_;
  // One for each entry. By number, because many end at the same moment, and names are long.
  absl::btree_map<std::pair<BootTime, uint64_t>, KeyName> expiries_;
  absl::flat_hash_set<KeyName> no_locks_;
  KeyLines lines_;
  size_t kept_keys_ = 0;
  bool followed_ = false;  // the request at work is
  bool owing_ = false;     // it released the key wholly for the next,
  bool owed_ = false;      // which is this
  std::vector<Freed> freed_;
  NewsDesk news_;
};

}  // namespace holdfast::table
