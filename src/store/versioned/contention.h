// SPDX-License-Identifier: Apache-2.0
//
// When a daemon writes to a key that other daemons write to as well. A compare-and-swap succeeds
// only if no other does during its round trip, so without these rules the nearest daemon would win
// every time.
//
//  * A batch that only changes the wait queue backs off after conflicts. On a busy key it also
//    waits while another daemon is about to claim the key.
//  * A batch that keeps conflicting is starving, and asks for a pause (pause_requests.h).
//  * During a pause, only starving batches are written, and those that cannot wait: a claim, a
//    reclaim, and one that has waited for a quarter of the lease that it can spare. A distant
//    daemon's batch that has had a conflict begins no wait after three of its round trips.
//  * A pause that was too short is asked for again, and longer.
//
// The rules only delay writes, so no lock depends on them. Daemons before 0.5.0 ignore a pause.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "absl/types/span.h"
#include "src/store/versioned/batch.h"

namespace holdfast::versioned {

// What has happened to a key's oldest requests. It starts again when they get their responses.
class Contention {
 public:
  // A batch that is ready to be written.
  struct Write {
    absl::Span<const QueuedRequest> requests;
    const KeyState& before;
    const BatchResult& result;
    absl::string_view daemon;  // this one
    bool is_fresh = false;     // `before` has just been read
    bool is_busy_key = false;
    absl::Duration round_trip;
    // A holder counts its lease from its request, so it may end this much earlier than in `before`.
    absl::Duration lease_lag;
  };
  // If neither field is set, the batch is written now.
  struct Delay {
    BootTime until = {};
    bool read_first = false;
  };
  Delay DelayOf(const Write& write, BootTime now, uint64_t random);

  void NoteConflict(BootTime now);
  // Before each write. Returns the length of the pause to ask for, if it is time to.
  std::optional<absl::Duration> NoteWrite(const Write& write, BootTime now);

  int conflicts() const { return conflicts_; }
  // The time since the first conflict or wait.
  absl::Duration DelayedFor(BootTime now) const { return now - std::min(delayed_since_, now); }

 private:
  bool is_starving() const { return conflicts_when_asked_ > 0; }

  int conflicts_ = 0;
  BootTime since_ = BootTime::Infinite();          // the first conflict or backoff
  BootTime delayed_since_ = BootTime::Infinite();  // the same, or the first pause
  BootTime asked_at_;
  int conflicts_when_asked_ = 0;
  int writes_in_pauses_ = 0;
  int backoffs_ = 0;
  bool owes_backoff_ = false;
  BootTime backoff_until_;
};

}  // namespace holdfast::versioned
