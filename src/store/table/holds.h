// SPDX-License-Identifier: Apache-2.0
//
// The holds of one key. A copy costs little, however many there are and whatever their notes say:
// it shares each hold until one of the two changes it.
//
// Threading: none; one thread at a time, the copies included.
#pragma once

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <utility>

#include "absl/container/inlined_vector.h"

namespace holdfast::table {

template <typename Hold>
class SharedHolds {
 public:
  using Shared = std::shared_ptr<Hold>;

  class Iterator {
   public:
    using iterator_category = std::forward_iterator_tag;
    using value_type = Hold;
    using difference_type = std::ptrdiff_t;
    using pointer = const Hold*;
    using reference = const Hold&;

    Iterator() = default;
    explicit Iterator(const Shared* at) : at_(at) {}
    reference operator*() const { return **at_; }
    pointer operator->() const { return at_->get(); }
    Iterator& operator++() {
      ++at_;
      return *this;
    }
    Iterator operator++(int) { return Iterator(at_++); }
    Iterator operator+(difference_type n) const { return Iterator(at_ + n); }
    friend bool operator==(const Iterator&, const Iterator&) = default;

   private:
    const Shared* at_ = nullptr;
  };

  SharedHolds() = default;
  SharedHolds(std::initializer_list<Hold> holds) {
    for (const Hold& hold : holds) Add(hold);
  }

  size_t size() const { return holds_.size(); }
  bool empty() const { return holds_.empty(); }
  Iterator begin() const { return Iterator(holds_.data()); }
  Iterator end() const { return Iterator(holds_.data() + holds_.size()); }
  const Hold& operator[](size_t i) const { return *holds_[i]; }

  void Reserve(size_t n) { holds_.reserve(n); }
  Hold& Add(Hold hold) { return *holds_.emplace_back(std::make_shared<Hold>(std::move(hold))); }

  // To write to, for this copy alone. What pointed to it points to the other copies' from now on.
  Hold& Change(size_t i) {
    if (holds_[i].use_count() > 1) holds_[i] = std::make_shared<Hold>(*holds_[i]);
    return *holds_[i];
  }
  Hold& Change(const Hold& hold) { return Change(PlaceOf(hold)); }

  void Remove(size_t i) { holds_.erase(holds_.begin() + static_cast<std::ptrdiff_t>(i)); }
  size_t PlaceOf(const Hold& hold) const {
    size_t i = 0;
    while (holds_[i].get() != &hold) ++i;
    return i;
  }
  template <typename Which>
  void RemoveIf(const Which& which) {
    const auto is_meant = [&](const Shared& hold) { return which(*hold); };
    holds_.erase(std::remove_if(holds_.begin(), holds_.end(), is_meant), holds_.end());
  }

  // The same object as long as nobody has changed the hold.
  const Shared& At(size_t i) const { return holds_[i]; }

  friend bool operator==(const SharedHolds& a, const SharedHolds& b) {
    if (a.size() != b.size()) return false;
    for (size_t i = 0; i < a.size(); ++i) {
      if (a.At(i) != b.At(i) && !(a[i] == b[i])) return false;
    }
    return true;
  }

 private:
  absl::InlinedVector<Shared, 1> holds_;
};

}  // namespace holdfast::table
