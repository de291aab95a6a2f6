// SPDX-License-Identifier: Apache-2.0
//
// Records by ids that only grow. Most are gone before many others come: each lies at the place that
// its id's last digits say, and where a later one needs that, in a map.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <type_traits>
#include <utility>
#include <vector>

#include "src/base/large_map.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

// `kKnowIds`: the records are pointers to what knows its id, so that it need not be kept here.
template <typename Record, bool kKnowIds = false>
class IdMap {
  struct IdOf {
    static LocalId Of(LocalId id) { return id; }
    static LocalId Of(const Record& record) { return record->id; }
  };
  using Earlier = std::conditional_t<kKnowIds, LargeIndex<Record, IdOf>, LargeMap<LocalId, Record>>;

 public:
  struct Item {
    LocalId id = 0;  // 0: none lies here
    Record record = {};
  };

  // Its ids are in no order.
  class Iterator {
   public:
    Iterator(const IdMap* map, size_t place) : map_(*map), place_(place) { SkipEmpty(); }
    std::pair<LocalId, const Record&> operator*() const {
      if (place_ == map_.places()) return {IdAt(earlier_), RecordAt(earlier_)};
      return {map_.latest_[place_].id, map_.latest_[place_].record};
    }
    Iterator& operator++() {
      if (place_ == map_.places()) {
        ++earlier_;
      } else {
        ++place_;
        SkipEmpty();
      }
      return *this;
    }
    friend bool operator==(const Iterator& a, const Iterator& b) {
      return a.place_ == b.place_ && a.earlier_ == b.earlier_;
    }

   private:
    friend IdMap;
    void SkipEmpty() {
      for (; place_ < map_.places(); place_ = (place_ / 64 + 1) * 64) {
        const uint64_t from_here = map_.taken_[place_ / 64] >> (place_ % 64);
        if (from_here == 0) continue;
        place_ += static_cast<size_t>(std::countr_zero(from_here));
        return;
      }
      earlier_ = map_.earlier_.begin();
    }

    const IdMap& map_;
    size_t place_;
    typename Earlier::const_iterator earlier_ = {};
  };

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  Iterator begin() const { return Iterator(this, 0); }
  Iterator end() const {
    Iterator end(this, places());
    end.earlier_ = earlier_.end();
    return end;
  }

  // Null: there is none.
  const Record* Find(LocalId id) const {
    const Item& latest = latest_[PlaceOf(id)];
    if (latest.id == id && id != 0) return &latest.record;
    const auto it = earlier_.find(id);
    return it == earlier_.end() ? nullptr : &RecordAt(it);
  }
  // It is about to be looked for.
  void Prefetch(LocalId id) const { earlier_.prefetch(id); }
  // Under an id that none had before.
  void Add(LocalId id, Record record) {
    while (latest_[PlaceOf(id)].id != 0 && places() < kMostPlaces) Grow();
    if (Item& before = latest_[PlaceOf(id)]; before.id != 0) {
      if constexpr (kKnowIds) {
        earlier_.insert(std::move(before.record));
      } else {
        earlier_.try_emplace(before.id, std::move(before.record));
      }
    }
    Put(id, std::move(record));
    ++size_;
  }
  // What was there; an empty one where there was none.
  Record Take(LocalId id) {
    const size_t place = PlaceOf(id);
    if (Item& latest = latest_[place]; latest.id == id && id != 0) {
      --size_;
      latest.id = 0;
      taken_[place / 64] &= ~(uint64_t{1} << (place % 64));
      return std::exchange(latest.record, {});
    }
    const auto it = earlier_.find(id);
    if (it == earlier_.end()) return {};
    --size_;
    auto node = earlier_.extract(it);
    if constexpr (kKnowIds) {
      return std::move(node.value());
    } else {
      return std::move(node.mapped());
    }
  }

 private:
  static constexpr size_t kFirstPlaces = 64;
  static constexpr size_t kMostPlaces = 2048;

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

  size_t places() const { return latest_.size(); }
  size_t PlaceOf(LocalId id) const { return id & (places() - 1); }
  void Put(LocalId id, Record record) {
    const size_t place = PlaceOf(id);
    latest_[place] = {id, std::move(record)};
    taken_[place / 64] |= uint64_t{1} << (place % 64);
  }
  void Grow() {
    std::vector<Item> before(2 * places());
    before.swap(latest_);
    taken_.assign(places() / 64, 0);
    for (Item& item : before) {
      if (item.id != 0) Put(item.id, std::move(item.record));
    }
  }

  std::vector<Item> latest_ = std::vector<Item>(kFirstPlaces);
  std::vector<uint64_t> taken_ = std::vector<uint64_t>(kFirstPlaces / 64);  // a bit for each place
  Earlier earlier_;
  size_t size_ = 0;
};

}  // namespace holdfast::engine
