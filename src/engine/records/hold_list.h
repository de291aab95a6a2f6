// SPDX-License-Identifier: Apache-2.0
//
// The holds of a key that are this engine's, in the order of their grants. Mostly there is one:
// then the list takes the room of a pointer.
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

  const Hold* const* begin() const { return has_many() ? many()->data() : &one_; }
  const Hold* const* end() const { return begin() + size(); }
  size_t size() const { return has_many() ? many()->size() : one_ != nullptr ? 1 : 0; }
  bool empty() const { return one_ == nullptr; }
  const Hold* front() const { return *begin(); }

  void push_back(const Hold* hold) {
    if (empty()) {
      one_ = hold;
    } else {
      if (!has_many()) SetMany(new std::vector<const Hold*>{one_});
      many()->push_back(hold);
    }
  }
  void erase(const Hold* hold) {
    if (!has_many()) {
      if (one_ == hold) one_ = nullptr;
      return;
    }
    std::vector<const Hold*>* const all = many();
    all->erase(std::remove(all->begin(), all->end(), hold), all->end());
    if (all->size() > 1) return;
    one_ = all->front();
    delete all;
  }

 private:
  // An address that no record has.
  static constexpr uintptr_t kMany = 1;

  bool has_many() const { return (std::bit_cast<uintptr_t>(one_) & kMany) != 0; }
  std::vector<const Hold*>* many() const {
    return std::bit_cast<std::vector<const Hold*>*>(std::bit_cast<uintptr_t>(one_) - kMany);
  }
  void SetMany(std::vector<const Hold*>* all) {
    one_ = std::bit_cast<const Hold*>(std::bit_cast<uintptr_t>(all) + kMany);
  }

  const Hold* one_ = nullptr;  // with kMany: where more than one are
};

}  // namespace holdfast::engine
