// SPDX-License-Identifier: Apache-2.0
//
// Finds the record that a caller waits for: by the request, and by the channel where that can end
// without it.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "src/base/large_map.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class CallerIndex {
 public:
  // `ends_alone`: not on the stream of the record's session, which ends with it.
  void Add(ReplyTo caller, LocalId record, bool ends_alone) {
    if (PlaceOf(caller).IsAnothers(caller) && latest_.size() < kMostPlaces) Grow();
    Put({caller, record});
    if (ends_alone) by_channel_[caller.channel].insert({record, caller.request_id});
  }
  void Remove(ReplyTo caller, LocalId record) {
    if (Place& place = PlaceOf(caller); place.IsOf(caller)) {
      place.record = 0;
    } else {
      earlier_.erase(std::pair{caller.channel, caller.request_id});
    }
    const auto of_channel = by_channel_.find(caller.channel);
    if (of_channel == by_channel_.end()) return;
    of_channel->second.erase({record, caller.request_id});
    if (of_channel->second.empty()) by_channel_.erase(of_channel);
  }
  // 0: there is none.
  LocalId Find(ReplyTo caller) const {
    const Place& place = latest_[NumberOf(caller)];
    if (place.IsOf(caller)) return place.record;
    const auto it = earlier_.find(std::pair{caller.channel, caller.request_id});
    return it == earlier_.end() ? 0 : it->second;
  }
  bool EndsAlone(ReplyTo caller, LocalId record) const {
    const auto it = by_channel_.find(caller.channel);
    return it != by_channel_.end() && it->second.contains({record, caller.request_id});
  }
  // Takes one out of the record's callers, too.
  void Forget(Callers* callers, ReplyTo gone, LocalId record) {
    callers->erase(std::find_if(callers->begin(), callers->end(), [&](const Caller& caller) {
      return caller.to.channel == gone.channel && caller.to.request_id == gone.request_id;
    }));
    Remove(gone, record);
  }
  // The same with all who came by the session's streams before that one.
  void ForgetEarlier(Callers* callers, uint64_t channel, LocalId record) {
    for (const Caller& caller : Callers(*callers)) {
      const bool is_earlier = caller.to.channel < channel && !EndsAlone(caller.to, record);
      if (is_earlier) Forget(callers, caller.to, record);
    }
  }
  // The oldest one's request on the channel.
  std::optional<ReplyTo> AnyOf(uint64_t channel) const {
    const auto it = by_channel_.find(channel);
    if (it == by_channel_.end()) return std::nullopt;
    return ReplyTo{channel, it->second.begin()->second};
  }

 private:
  static constexpr size_t kFirstPlaces = 64;
  static constexpr size_t kMostPlaces = 2048;
  struct Place {
    ReplyTo caller;
    LocalId record = 0;  // 0: nobody's
    bool IsOf(ReplyTo other) const {
      return record != 0 && caller.channel == other.channel &&
             caller.request_id == other.request_id;
    }
    bool IsAnothers(ReplyTo than) const { return record != 0 && !IsOf(than); }
  };
  // Requests of a stream count up, and so do the channels of unary calls.
  size_t NumberOf(ReplyTo caller) const {
    return (caller.channel + caller.request_id) & (latest_.size() - 1);
  }
  Place& PlaceOf(ReplyTo caller) { return latest_[NumberOf(caller)]; }
  void Put(const Place& one) {
    Place& place = PlaceOf(one.caller);
    if (place.IsAnothers(one.caller)) {
      earlier_[{place.caller.channel, place.caller.request_id}] = place.record;
    }
    place = one;
  }
  void Grow() {
    std::vector<Place> before(2 * latest_.size());
    before.swap(latest_);
    for (const Place& place : before) {
      if (place.record != 0) Put(place);
    }
  }

  // Most are answered before many others come: as in an IdMap.
  std::vector<Place> latest_ = std::vector<Place>(kFirstPlaces);
  LargeMap<std::pair<uint64_t, uint64_t>, LocalId> earlier_;
  // Record and request, in the order in which the records began.
  LargeMap<uint64_t, absl::btree_set<std::pair<LocalId, uint64_t>>> by_channel_;
};

}  // namespace holdfast::engine
