// SPDX-License-Identifier: Apache-2.0
//
// The callers that wait for the response to a command. A command has several if a client retries it
// under the same `command_id` before the first copy has its response.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "src/base/check.h"
#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/base/limits.h"
#include "src/engine/api/commands.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

struct Caller {
  ReplyTo to;
  BootTime received;
};
using Callers = absl::InlinedVector<Caller, 1>;
using Response = decltype(Reply::result);

// The engine itself is the caller of the acquires that make up an AcquireAll. Their responses go to
// this channel, which the server never uses.
inline constexpr uint64_t kSetChannel = ~uint64_t{0};
inline constexpr bool IsSetChannel(uint64_t channel) { return channel == kSetChannel; }

// Converts the durations of a Grant or RenewAnswer for one caller. They count from `sent`, when the
// successful request went to the store. The caller counts them from `waited` after its own command
// was received, so a retry that arrived after `sent` gets a shorter lease instead.
template <typename T>
void AdjustTimesFor(const Caller& caller, BootTime sent, T* response) {
  const absl::Duration waited = sent - caller.received;
  response->waited = std::max(waited, absl::ZeroDuration());
  const absl::Duration late = response->waited - waited;
  if (late > absl::ZeroDuration()) {
    response->lease = std::max(response->lease - late, absl::ZeroDuration());
    if (response->max_hold_remaining.has_value()) {
      response->max_hold_remaining =
          std::max(*response->max_hold_remaining - late, absl::ZeroDuration());
    }
  }
  // A client adds `waited` to its own clock, which may have drifted. A set uses the engine's clock.
  if (!IsSetChannel(caller.to.channel)) response->waited -= ClockDrift(response->waited);
}

template <typename T>
T ResponseFor(const Caller& caller, T response, BootTime sent) {
  AdjustTimesFor(caller, sent, &response);
  return response;
}

// Finds the waiter or AcquireAll that a caller waits for: by its request, to cancel it, and by its
// channel, to clean up when a call ends.
class CallerIndex {
 public:
  // `ends_alone`: the caller's channel is not the stream of the record's session, so it can end
  // while the session goes on.
  void Add(ReplyTo caller, LocalId record, bool ends_alone) {
    if (SlotOf(caller).IsOfOtherThan(caller) && recent_.size() < kMaxSlots) Grow();
    Put({caller, record});
    if (ends_alone) by_channel_[caller.channel].insert({record, caller.request_id});
  }

  void Remove(ReplyTo caller, LocalId record) {
    if (Slot& slot = SlotOf(caller); slot.IsOf(caller)) {
      slot.record = 0;
    } else {
      overflow_.erase(std::pair{caller.channel, caller.request_id});
    }
    const auto of_channel = by_channel_.find(caller.channel);
    if (of_channel == by_channel_.end()) return;
    of_channel->second.erase({record, caller.request_id});
    if (of_channel->second.empty()) by_channel_.erase(of_channel);
  }

  // 0 if the caller waits for nothing.
  LocalId Find(ReplyTo caller) const {
    const Slot& slot = recent_[IndexOf(caller)];
    if (slot.IsOf(caller)) return slot.record;
    const auto it = overflow_.find(std::pair{caller.channel, caller.request_id});
    return it == overflow_.end() ? 0 : it->second;
  }

  bool EndsAlone(ReplyTo caller, LocalId record) const {
    const auto it = by_channel_.find(caller.channel);
    return it != by_channel_.end() && it->second.contains({record, caller.request_id});
  }

  // Removes a caller from the index and from the record's `callers`, which must contain it.
  void Forget(Callers* callers, ReplyTo gone, LocalId record) {
    const auto found = std::find_if(callers->begin(), callers->end(), [&](const Caller& caller) {
      return caller.to.channel == gone.channel && caller.to.request_id == gone.request_id;
    });
    CheckInvariant(found != callers->end());
    callers->erase(found);
    Remove(gone, record);
  }

  // The same for all callers on streams of the session that are older than `channel`.
  void ForgetEarlier(Callers* callers, uint64_t channel, LocalId record) {
    for (const Caller& caller : Callers(*callers)) {
      const bool is_earlier = caller.to.channel < channel && !EndsAlone(caller.to, record);
      if (is_earlier) Forget(callers, caller.to, record);
    }
  }

  // The channel's oldest caller among those that end alone.
  std::optional<ReplyTo> AnyOf(uint64_t channel) const {
    const auto it = by_channel_.find(channel);
    if (it == by_channel_.end()) return std::nullopt;
    return ReplyTo{channel, it->second.begin()->second};
  }

 private:
  static constexpr size_t kInitialSlots = 64;
  static constexpr size_t kMaxSlots = 2048;

  struct Slot {
    ReplyTo caller;
    LocalId record = 0;  // 0: the slot is empty

    bool IsOf(ReplyTo other) const {
      return record != 0 && caller.channel == other.channel &&
             caller.request_id == other.request_id;
    }
    bool IsOfOtherThan(ReplyTo other) const { return record != 0 && !IsOf(other); }
  };

  // The request ids of a stream are consecutive, and so are the channels of unary calls.
  size_t IndexOf(ReplyTo caller) const {
    return (caller.channel + caller.request_id) & (recent_.size() - 1);
  }
  Slot& SlotOf(ReplyTo caller) { return recent_[IndexOf(caller)]; }
  void Put(const Slot& entry) {
    Slot& slot = SlotOf(entry.caller);
    if (slot.IsOfOtherThan(entry.caller)) {
      overflow_[{slot.caller.channel, slot.caller.request_id}] = slot.record;
    }
    slot = entry;
  }
  void Grow() {
    std::vector<Slot> before(2 * recent_.size());
    before.swap(recent_);
    for (const Slot& slot : before) {
      if (slot.record != 0) Put(slot);
    }
  }

  // Most callers get their response before their slot is needed again, as in IdMap.
  std::vector<Slot> recent_ = std::vector<Slot>(kInitialSlots);
  LargeMap<std::pair<uint64_t, uint64_t>, LocalId> overflow_;
  // Pairs of a record and a request id, the oldest record first.
  LargeMap<uint64_t, absl::btree_set<std::pair<LocalId, uint64_t>>> by_channel_;
};

}  // namespace holdfast::engine
