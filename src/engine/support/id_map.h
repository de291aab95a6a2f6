// SPDX-License-Identifier: Apache-2.0
//
// A map from increasing ids to records that is faster than a hash map if most records end soon. A
// record is stored in an array, at the slot that the low bits of its id select. If it is still
// there when a later id needs the slot, it moves to a hash map.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <type_traits>
#include <utility>
#include <vector>

#include "src/base/large_map.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// With `kKnowIds`, a record is a pointer to something that has an `id`, so the hash map stores no
// keys.
template <typename Record, bool kKnowIds = false>
class IdMap {
  struct IdOf {
    static LocalId Of(LocalId id) { return id; }
    static LocalId Of(const Record& record) { return record->id; }
  };
  using Overflow =
      std::conditional_t<kKnowIds, LargeIndex<Record, IdOf>, LargeMap<LocalId, Record>>;

 public:
  struct Item {
    LocalId id = 0;  // 0: the slot is empty
    Record record = {};
  };

  // Visits the records in no particular order.
  class Iterator {
   public:
    Iterator(const IdMap* map, size_t slot) : map_(*map), slot_(slot) { SkipEmpty(); }
    std::pair<LocalId, const Record&> operator*() const {
      if (slot_ == map_.slots()) return {IdAt(overflow_), RecordAt(overflow_)};
      return {map_.recent_[slot_].id, map_.recent_[slot_].record};
    }
    Iterator& operator++() {
      if (slot_ == map_.slots()) {
        ++overflow_;
      } else {
        ++slot_;
        SkipEmpty();
      }
      return *this;
    }
    friend bool operator==(const Iterator& a, const Iterator& b) {
      return a.slot_ == b.slot_ && a.overflow_ == b.overflow_;
    }

   private:
    friend IdMap;
    void SkipEmpty() {
      for (; slot_ < map_.slots(); slot_ = (slot_ / 64 + 1) * 64) {
        const uint64_t from_here = map_.taken_[slot_ / 64] >> (slot_ % 64);
        if (from_here == 0) continue;
        slot_ += static_cast<size_t>(std::countr_zero(from_here));
        return;
      }
      overflow_ = map_.overflow_.begin();
    }

    const IdMap& map_;
    size_t slot_;
    typename Overflow::const_iterator overflow_ = {};
  };

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  Iterator begin() const { return Iterator(this, 0); }
  Iterator end() const {
    Iterator end(this, slots());
    end.overflow_ = overflow_.end();
    return end;
  }

  // Null: there is none.
  const Record* Find(LocalId id) const {
    const Item& recent = recent_[SlotOf(id)];
    if (recent.id == id && id != 0) return &recent.record;
    const auto it = overflow_.find(id);
    return it == overflow_.end() ? nullptr : &RecordAt(it);
  }
  // Prepares the cache for a Find.
  void Prefetch(LocalId id) const { overflow_.prefetch(id); }
  // `id` must never have been used before.
  void Add(LocalId id, Record record) {
    while (recent_[SlotOf(id)].id != 0 && slots() < kMaxSlots) Grow();
    if (Item& before = recent_[SlotOf(id)]; before.id != 0) {
      if constexpr (kKnowIds) {
        overflow_.insert(std::move(before.record));
      } else {
        overflow_.try_emplace(before.id, std::move(before.record));
      }
    }
    Put(id, std::move(record));
    ++size_;
  }
  // Removes and returns the record, or a default one if there is none.
  Record Take(LocalId id) {
    const size_t slot = SlotOf(id);
    if (Item& recent = recent_[slot]; recent.id == id && id != 0) {
      --size_;
      recent.id = 0;
      taken_[slot / 64] &= ~(uint64_t{1} << (slot % 64));
      return std::exchange(recent.record, {});
    }
    const auto it = overflow_.find(id);
    if (it == overflow_.end()) return {};
    --size_;
    auto node = overflow_.extract(it);
    if constexpr (kKnowIds) {
      return std::move(node.value());
    } else {
      return std::move(node.mapped());
    }
  }

 private:
  static constexpr size_t kInitialSlots = 64;
  static constexpr size_t kMaxSlots = 2048;

  template <typename At>
  static LocalId IdAt(const At& at) {
    if constexpr (kKnowIds) {
      return (*at)->id;
    } else {
      return at->first;
    }
  }
  template <typename At>
  static const Record& RecordAt(const At& at) {
    if constexpr (kKnowIds) {
      return *at;
    } else {
      return at->second;
    }
  }

  size_t slots() const { return recent_.size(); }
  size_t SlotOf(LocalId id) const { return id & (slots() - 1); }
  void Put(LocalId id, Record record) {
    const size_t slot = SlotOf(id);
    recent_[slot] = {id, std::move(record)};
    taken_[slot / 64] |= uint64_t{1} << (slot % 64);
  }
  void Grow() {
    std::vector<Item> before(2 * slots());
    before.swap(recent_);
    taken_.assign(slots() / 64, 0);
    for (Item& item : before) {
      if (item.id != 0) Put(item.id, std::move(item.record));
    }
  }

  std::vector<Item> recent_ = std::vector<Item>(kInitialSlots);
  std::vector<uint64_t> taken_ = std::vector<uint64_t>(kInitialSlots / 64);  // a bit for each slot
  Overflow overflow_;
  size_t size_ = 0;
};

}  // namespace holdfast::engine
