// SPDX-License-Identifier: Apache-2.0
//
// The holds that this daemon has of one key, in the order of their grants. There is usually one,
// and then the list is a single pointer and needs no allocation.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace holdfast::engine {

struct Hold;

class HoldList {
 public:
  HoldList() = default;
  HoldList(const HoldList&) = delete;
  HoldList& operator=(const HoldList&) = delete;
  ~HoldList() {
    if (has_many()) delete many();
  }

  Hold* const* begin() const { return has_many() ? many()->data() : &one_; }
  Hold* const* end() const { return begin() + size(); }
  size_t size() const { return has_many() ? many()->size() : one_ != nullptr ? 1 : 0; }
  bool empty() const { return one_ == nullptr; }
  Hold* front() const { return *begin(); }

  void push_back(Hold* hold) {
    if (empty()) {
      one_ = hold;
    } else {
      if (!has_many()) SetMany(new std::vector<Hold*>{one_});
      many()->push_back(hold);
    }
  }
  void erase(const Hold* hold) {
    if (!has_many()) {
      if (one_ == hold) one_ = nullptr;
      return;
    }
    std::vector<Hold*>* const all = many();
    all->erase(std::remove(all->begin(), all->end(), hold), all->end());
    if (all->size() > 1) return;
    one_ = all->front();
    delete all;
  }

 private:
  // A tag in the pointer's lowest bit, which no record's address has.
  static constexpr uintptr_t kMany = 1;

  bool has_many() const { return (std::bit_cast<uintptr_t>(one_) & kMany) != 0; }
  std::vector<Hold*>* many() const {
    return std::bit_cast<std::vector<Hold*>*>(std::bit_cast<uintptr_t>(one_) - kMany);
  }
  void SetMany(std::vector<Hold*>* all) {
    one_ = std::bit_cast<Hold*>(std::bit_cast<uintptr_t>(all) + kMany);
  }

  Hold* one_ = nullptr;  // with kMany: the address of a vector
};

}  // namespace holdfast::engine
