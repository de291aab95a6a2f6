// SPDX-License-Identifier: Apache-2.0
//
// The data of one key: its mode, token and holds. lock_table.h has the operations on it, and each
// store has its own encoding.
//
// Not thread-safe. Copies of a record share their holds, so they belong to one thread too.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "src/base/clock.h"
#include "src/base/store_types.h"

namespace holdfast::table {

// A copy-on-write list of holds. Copies share each hold until one of them changes it, so a copy is
// cheap even with many holds or long notes.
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

  // Returns the hold for writing, and copies it first if it is shared. Earlier references then
  // point to the version that the other copies have.
  Hold& Change(size_t i) {
    if (holds_[i].use_count() > 1) holds_[i] = std::make_shared<Hold>(*holds_[i]);
    return *holds_[i];
  }
  Hold& Change(const Hold& hold) { return Change(IndexOf(hold)); }

  void Remove(size_t i) { holds_.erase(holds_.begin() + static_cast<std::ptrdiff_t>(i)); }
  size_t IndexOf(const Hold& hold) const {
    size_t i = 0;
    while (holds_[i].get() != &hold) ++i;
    return i;
  }
  template <typename Which>
  void RemoveIf(const Which& which) {
    const auto is_selected = [&](const Shared& hold) { return which(*hold); };
    holds_.erase(std::remove_if(holds_.begin(), holds_.end(), is_selected), holds_.end());
  }

  // The pointer stays the same until the hold is changed.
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

// A sessionless command can be retried at another daemon, and each daemon's run of it is an attempt
// with its own hold id. This names the attempt that ran a command, if that is not the hold's first
// attempt. See op_memory.h.
struct OpOfAttempt {
  SharedText op_id;
  SharedText attempt;  // the attempt's hold id; empty: several attempts got the result

  friend bool operator==(const OpOfAttempt&, const OpOfAttempt&) = default;
};

// The part of a key that one session or one sessionless lock holds.
struct HoldRecord {
  SharedText owner;
  SharedText hold_id;
  SharedText session;  // empty: a sessionless lock
  uint64_t epoch = 1;  // of its session; requests with a lower one are refused (src/base/epoch.h)
  uint32_t count = 0;
  int64_t number = 0;  // a permit's fencing token
  BootTime granted_at;
  BootTime deadline;                             // the hold expires at this time
  BootTime max_hold_end = BootTime::Infinite();  // max_hold: the deadline never passes it
  BootTime min_until;                            // the end of the minimum hold
  absl::Duration release_delay;                  // applies after an abnormal end
  SharedText note;
  // The latest op ids, oldest first, at most limits::kOpsPerHold. An undone op is an empty string.
  absl::InlinedVector<SharedText, 1> ops;
  std::vector<OpOfAttempt> others_ops = {};  // the `ops` that belong to other attempts

  friend bool operator==(const HoldRecord&, const HoldRecord&) = default;
};

// A key that is held, reserved, or blocked by a minimum hold or release delay. All its holds have
// one mode. There are several if several owners hold it, or one owner in several sessions.
struct KeyRecord {
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;                  // PERMIT
  int64_t token = 0;                   // EXCLUSIVE, SHARED
  BootTime kept_until;                 // EXCLUSIVE, SHARED: ended holds block the key until then
  std::vector<BootTime> kept_permits;  // PERMIT: until when each ended permit still counts
  SharedHolds<HoldRecord> holds;
  // The embedded store does not persist these, nor its wait queues.
  SharedText reserved;         // the daemon that has until kept_until to claim the key
  BootTime writer_until;       // a writer waits, so no new owner joins until then
  bool token_is_open = false;  // no owner joins until a Redlock's servers agree on the token

  friend bool operator==(const KeyRecord&, const KeyRecord&) = default;
};

}  // namespace holdfast::table
