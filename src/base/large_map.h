// SPDX-License-Identifier: Apache-2.0
//
// Hash maps and sets for up to millions of entries. A single flat table moves all its entries when
// it grows, which stalls the event loop for half a second or more.
//
// These containers consist of 64 tables that grow at different times. To spread those times, the
// largest table gets twice the entries of the smallest. That also keeps them from all being half
// empty at once.
//
// They are not thread-safe. An insertion invalidates iterators and references.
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

// Its methods mean the same as those of `Table`.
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
    // Advances past the ends of tables, to the next entry.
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
  // For a set.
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
  // Removes the entry, and returns it as a node handle.
  auto extract(iterator at) {
    --size_;
    return parts_[at.part_].extract(at.at_);
  }

 private:
  template <typename Key>
  static size_t Hash(const Key& key) {
    return typename Table::hasher()(key);
  }
  // Uses the hash's high bits, because the tables use the low ones first. Taken as a fraction x,
  // they are mapped to x (4 - x) / 3, whose slope falls from 4/3 to 2/3.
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

// Hashes a pointer to a record by the record's key, which KeyOf::Of returns.
template <typename KeyOf>
struct HashOfRecord {
  using is_transparent = void;
  template <typename Key>
  size_t operator()(const Key& key) const {
    const auto& of = KeyOf::Of(key);
    if constexpr (std::is_integral_v<std::remove_cvref_t<decltype(of)>>) {
      // Consecutive ids are often looked up in order, so each eight share a position. A table takes
      // the position from the eighth bit on, and tells neighbours apart by the low seven.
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
// A set of pointers to records that contain their keys, so that no key is stored twice. KeyOf::Of
// must accept both a pointer and a key.
template <typename Pointer, typename KeyOf>
using LargeIndex = InParts<absl::flat_hash_set<Pointer, HashOfRecord<KeyOf>, SameRecord<KeyOf>>>;

}  // namespace holdfast
