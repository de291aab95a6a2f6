// SPDX-License-Identifier: Apache-2.0
//
// The state of one key in the versioned store, and its encoding as the record that etcd, ZooKeeper
// or PostgreSQL keeps (state.proto). Machines share no clock, so the record stores remaining times,
// each with a tag. moments.h explains how they are written and read.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/clock.h"
#include "src/store/table/key_line.h"
#include "src/store/table/lock_record.h"
#include "src/store/versioned/moments.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::versioned {

struct KeyState {
  std::optional<table::KeyRecord> record;  // unset if the key is free
  table::KeyLines::Line line;              // the wait queue
  std::vector<SharedText> passed_over;     // waiting daemons that did not claim the key
  BootTime paused_until = {};              // contention.h; it does not keep a free key's record
  // Of the waiting daemons that are too far away for limits::kClaimTime.
  std::map<SharedText, absl::Duration> claim_times = {};

  // Null if there is none.
  const table::HoldRecord* FindHold(const SharedText& hold_id) const;
  bool empty() const { return !record.has_value() && line.empty(); }
  friend bool operator==(const KeyState&, const KeyState&) = default;
};

// The size limit of a record. ZooKeeper accepts 1 MiB, including the rest of the request.
inline constexpr size_t kMaxStateBytes = 1'000'000;
// Further waiters are not stored, and join the queue with a later attempt.
inline constexpr size_t kMaxStoredWaiters = 1'000;
// Well below the time after which clients are told that the store is silent.
inline constexpr absl::Duration kLongestPause = absl::Seconds(2);
inline constexpr absl::Duration kLongestClaimTime = absl::Seconds(4);

// The time of an encoding or decoding, on both of this machine's clocks.
struct CodecTime {
  BootTime now;
  int64_t unix_millis = 0;  // 0: unknown
};

// `moments` has those of the previous state, and is updated to this one. `new_tag` returns a number
// that is unique among all daemons.
std::string EncodeState(const KeyState& state, CodecTime time, Moments& moments,
                        const std::function<uint64_t()>& new_tag);

// nullopt if the value is not a record that this release can read.
std::optional<KeyState> DecodeState(const Snapshot& snapshot, CodecTime time, Moments& moments);

// A lower bound of a record's age. The times are by the wall clocks of its writer and of this
// daemon; 0: unknown.
absl::Duration AgeOf(const Snapshot& snapshot, int64_t written_unix_ms, int64_t now_unix_ms);

// Replaces the placeholder tokens (batch_tokens.h), given the write's revision.
void SetTokens(KeyState& state, int64_t revision);

// How long the service must keep the record.
absl::Duration KeepFor(const KeyState& state, BootTime now);

}  // namespace holdfast::versioned
