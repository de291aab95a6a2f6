// SPDX-License-Identifier: Apache-2.0
//
// A sorted set of ids that are added in increasing order, kept in one vector. Erasing an id leaves
// a gap. The vector is compacted when it has more gaps than ids.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

#include "src/engine/support/environment.h"

namespace holdfast::engine {

class IdList {
 public:
  class Iterator {
   public:
    Iterator(const std::vector<LocalId>* ids, size_t at) : ids_(ids), at_(at) { SkipGaps(); }
    LocalId operator*() const { return (*ids_)[at_] / 2; }
    Iterator& operator++() {
      ++at_;
      SkipGaps();
      return *this;
    }
    friend bool operator==(const Iterator& a, const Iterator& b) { return a.at_ == b.at_; }

   private:
    void SkipGaps() {
      while (at_ < ids_->size() && IsGap((*ids_)[at_])) ++at_;
    }

    const std::vector<LocalId>* ids_;
    size_t at_;
  };

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  Iterator begin() const { return {&ids_, first_}; }
  Iterator end() const { return {&ids_, ids_.size()}; }
  // The first id that is not smaller than `id`.
  Iterator lower_bound(LocalId id) const { return {&ids_, IndexOf(id)}; }
  bool contains(LocalId id) const {
    const size_t at = IndexOf(id);
    return at < ids_.size() && ids_[at] == 2 * id;
  }

  // `id` must be greater than every id that was ever in the list.
  void Append(LocalId id) {
    ids_.push_back(2 * id);
    ++size_;
  }
  void erase(LocalId id) {
    const size_t at = IndexOf(id);
    if (at == ids_.size() || ids_[at] != 2 * id) return;
    ++ids_[at];
    --size_;
    if (empty()) return Clear();
    while (first_ < ids_.size() && IsGap(ids_[first_])) ++first_;
    if (ids_.size() > 2 * size_ + kFewGaps) CloseGaps();
  }

 private:
  static constexpr size_t kFewGaps = 32;

  // An entry is twice its id, plus 1 if the id has been erased.
  static bool IsGap(LocalId entry) { return entry % 2 != 0; }
  size_t IndexOf(LocalId id) const {
    const auto first = ids_.begin() + static_cast<std::ptrdiff_t>(first_);
    if (first != ids_.end() && *first >= 2 * id) return first_;
    return static_cast<size_t>(std::lower_bound(first, ids_.end(), 2 * id) - ids_.begin());
  }
  void CloseGaps() {
    std::erase_if(ids_, IsGap);
    first_ = 0;
    if (ids_.capacity() > 4 * (size_ + kFewGaps)) ids_.shrink_to_fit();
  }
  void Clear() {
    ids_.clear();
    first_ = 0;
    if (ids_.capacity() > kFewGaps) ids_ = {};
  }

  std::vector<LocalId> ids_;
  size_t first_ = 0;  // the index of the first entry that is no gap
  size_t size_ = 0;
};

}  // namespace holdfast::engine
