// SPDX-License-Identifier: Apache-2.0
//
// All that is known of one key, and how it is written down (state.proto).
//
// moments.h explains how its times are stored and read.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/clock.h"
#include "src/store/table/key_lines.h"
#include "src/store/table/lock_record.h"
#include "src/store/versioned/moments.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::versioned {

struct KeyState {
  std::optional<table::KeyRecord> record;  // none: nobody's
  table::KeyLines::Line line;
  std::vector<SharedText> passed_over;  // daemons in line that did not claim the key

  bool empty() const { return !record.has_value() && line.empty(); }
  friend bool operator==(const KeyState&, const KeyState&) = default;
};

// More than that is not written: ZooKeeper takes 1 MiB with all that is around it.
inline constexpr size_t kMaxStateBytes = 1'000'000;
// Those behind them find their place with a later attempt.
inline constexpr size_t kMaxPlacesWritten = 1'000;

// The time of an encoding or decoding, on both of this machine's clocks.
struct CodecTime {
  BootTime now;
  int64_t unix_millis = 0;  // 0: unknown
};

// `moments`: those of the state before; afterwards those of this one. `new_tag` makes a number that
// nobody else has.
std::string EncodeState(const KeyState& state, CodecTime time, Moments& moments,
                        const std::function<uint64_t()>& new_tag);

// nullopt if the value is nothing that a daemon of this version wrote.
std::optional<KeyState> DecodeState(const Snapshot& snapshot, CodecTime time, Moments& moments);

// A lower bound of a record's age. The times are by the wall clocks of its writer and of this
// daemon; 0: unknown.
absl::Duration AgeOf(const Snapshot& snapshot, int64_t written_unix_ms, int64_t now_unix_ms);

// Puts the revision of the write into the tokens that it made.
void SetTokens(KeyState& state, int64_t revision);

// How long somebody may need the record.
absl::Duration KeepFor(const KeyState& state, BootTime now);

}  // namespace holdfast::versioned
