// SPDX-License-Identifier: Apache-2.0
//
// Hash maps and sets of what there may be a million of. A flat table moves everything when it
// grows, into memory that was never touched: half a second and more, in which nobody else is
// served. These are made of parts that grow at different times, a little each. For that the largest
// part has twice what the smallest has; so it is also never all of them that have just grown, and
// are half empty.
//
// Like their parts, not for several threads at once; iterators and references hold until something
// is inserted.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iterator>
#include <type_traits>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"

namespace holdfast {

// What it has of `Table`'s members means the same.
template <typename Table>
class InParts {
  static constexpr size_t kParts = 64;
  using Parts = std::array<Table, kParts>;

  template <typename Of, typename InPart>
  class Iterator {
   public:
    using iterator_category = std::forward_iterator_tag;
    using value_type = typename Table::value_type;
    using difference_type = std::ptrdiff_t;
    using reference = decltype(*std::declval<InPart>());
    using pointer = decltype(std::declval<InPart>().operator->());

    Iterator() = default;
    Iterator(Of* parts, size_t part, InPart at) : parts_(parts), part_(part), at_(at) {}
    reference operator*() const { return *at_; }
    pointer operator->() const { return at_.operator->(); }
    Iterator& operator++() {
      ++at_;
      SkipEnds();
      return *this;
    }
    friend bool operator==(const Iterator& a, const Iterator& b) {
      return a.part_ == b.part_ && (a.part_ == kParts || a.at_ == b.at_);
    }

   private:
    friend InParts;
    // To the next one that there is.
    void SkipEnds() {
      while (at_ == (*parts_)[part_].end()) {
        if (++part_ == kParts) return;
        at_ = (*parts_)[part_].begin();
      }
    }

    Of* parts_ = nullptr;
    size_t part_ = kParts;
    InPart at_{};
  };

 public:
  using key_type = typename Table::key_type;
  using value_type = typename Table::value_type;
  using iterator = Iterator<Parts, typename Table::iterator>;
  using const_iterator = Iterator<const Parts, typename Table::const_iterator>;

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  void clear() {
    for (Table& part : parts_) part.clear();
    size_ = 0;
  }

  iterator begin() { return First<iterator>(parts_); }
  iterator end() { return {}; }
  const_iterator begin() const { return First<const_iterator>(parts_); }
  const_iterator end() const { return {}; }

  template <typename Key = key_type>
  iterator find(const Key& key) {
    return FindIn<iterator>(parts_, key);
  }
  template <typename Key = key_type>
  const_iterator find(const Key& key) const {
    return FindIn<const_iterator>(parts_, key);
  }
  template <typename Key = key_type>
  void prefetch(const Key& key) const {
    parts_[PartOf(Hash(key))].prefetch(key);
  }
  template <typename Key = key_type>
  bool contains(const Key& key) const {
    return find(key) != end();
  }
  template <typename Key = key_type>
  auto& at(const Key& key) {
    return Existing(find(key), end())->second;
  }
  template <typename Key = key_type>
  const auto& at(const Key& key) const {
    return Existing(find(key), end())->second;
  }

  template <typename Key = key_type, typename... Args>
  std::pair<iterator, bool> try_emplace(Key&& key, Args&&... args) {
    const size_t part = PartOf(Hash(key));
    const auto [at, is_new] =
        parts_[part].try_emplace(std::forward<Key>(key), std::forward<Args>(args)...);
    if (is_new) ++size_;
    return {iterator(&parts_, part, at), is_new};
  }
  template <typename Key = key_type>
  auto& operator[](Key&& key) {
    return try_emplace(std::forward<Key>(key)).first->second;
  }
  // Of a set.
  bool insert(value_type value) {
    const bool is_new = parts_[PartOf(Hash(value))].insert(std::move(value)).second;
    if (is_new) ++size_;
    return is_new;
  }

  template <typename Key = key_type>
  size_t erase(const Key& key) {
    const iterator at = find(key);
    if (at == end()) return 0;
    erase(at);
    return 1;
  }
  void erase(iterator at) {
    parts_[at.part_].erase(at.at_);
    --size_;
  }
  // What it was, as a node of the table's.
  auto extract(iterator at) {
    --size_;
    return parts_[at.part_].extract(at.at_);
  }

 private:
  template <typename Key>
  static size_t Hash(const Key& key) {
    return typename Table::hasher()(key);
  }
  // By bits that a part's own table does not begin with. Of a number from 0 to 1 it is x (4 - x) /
  // 3, whose slope falls from 4/3 to 2/3.
  static size_t PartOf(size_t hash) {
    constexpr uint64_t kOne = 1 << 16;
    const uint64_t x = hash >> 48;
    return x * (4 * kOne - x) / (3 * kOne * (kOne / kParts));
  }
  template <typename It>
  static It Existing(It at, It end) {
    if (at == end) std::abort();
    return at;
  }
  template <typename It, typename Of>
  static It First(Of& parts) {
    It first(&parts, 0, parts[0].begin());
    first.SkipEnds();
    return first;
  }
  template <typename It, typename Of, typename Key>
  static It FindIn(Of& parts, const Key& key) {
    const size_t hash = Hash(key);
    const size_t part = PartOf(hash);
    const auto at = parts[part].find(key, hash);
    return at == parts[part].end() ? It() : It(&parts, part, at);
  }

  Parts parts_;
  size_t size_ = 0;
};

// Finds the records that pointers point to by what `KeyOf` says of them.
template <typename KeyOf>
struct HashOfRecord {
  using is_transparent = void;
  template <typename Key>
  size_t operator()(const Key& key) const {
    const auto& of = KeyOf::Of(key);
    if constexpr (std::is_integral_v<std::remove_cvref_t<decltype(of)>>) {
      // Who has a number often is asked for after the one before: eight lie side by side. The
      // table's place is from the eighth bit on, and the first seven tell its neighbours apart.
      return absl::HashOf(of / 8) ^ of % 8 * 0x81;
    } else {
      return absl::HashOf(of);
    }
  }
};
template <typename KeyOf>
struct SameRecord {
  using is_transparent = void;
  template <typename A, typename B>
  bool operator()(const A& a, const B& b) const {
    return KeyOf::Of(a) == KeyOf::Of(b);
  }
};

template <typename Key, typename Value>
using LargeMap = InParts<absl::flat_hash_map<Key, Value>>;
template <typename Value>
using LargeSet = InParts<absl::flat_hash_set<Value>>;
// A map whose values are pointers to records that know their keys: so these are kept once.
// KeyOf::Of is the key, of a pointer and of a key.
template <typename Pointer, typename KeyOf>
using LargeIndex = InParts<absl::flat_hash_set<Pointer, HashOfRecord<KeyOf>, SameRecord<KeyOf>>>;

}  // namespace holdfast
