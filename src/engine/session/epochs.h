// SPDX-License-Identifier: Apache-2.0
//
// The epochs that this daemon uses for a session. An epoch is a number that each store request
// carries and that each resume raises. The store ignores a request with a lower epoch than the
// hold's, which keeps the session's previous daemon from changing its holds. src/base/epoch.h has
// the arithmetic and its reasons. The epoch in use after each step is:
//
//   open:     the epoch of the first secret
//   resume:   a tentative epoch, shared by all attempts that present the same secret
//   confirm:  the epoch that this attempt offered, which fences out the other attempts
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "absl/container/inlined_vector.h"
#include "src/base/epoch.h"

namespace holdfast::engine {

class Epochs {
 public:
  // Of a new session whose secret has this epoch.
  explicit Epochs(uint64_t offered = kFixedEpoch)
      : first_(offered), current_(offered), offered_{offered} {}

  // Of a session that arrives from another daemon with the secret `presented`.
  static Epochs Resumed(uint64_t presented, uint64_t offered) {
    Epochs epochs(offered);
    epochs.first_ = epochs.current_ = TentativeEpoch(presented);
    epochs.resumed_ = true;
    return epochs;
  }

  // The session returns to this record on a new stream.
  void Resume(uint64_t presented, uint64_t offered) {
    resumed_ = true;
    current_ = TentativeEpoch(presented);
    offered_.push_back(offered);
    if (offered_.size() > kOffersKept) offered_.erase(offered_.begin());
  }
  // The client uses the latest stream.
  void Confirm() { current_ = offered_.back(); }

  // For requests that the client asked for, and for renewals.
  uint64_t current() const { return current_; }
  // For releases that the client did not ask for. Until the client confirms, they cannot reach a
  // hold that a resume has taken over.
  uint64_t cleanup() const { return CleanupEpoch(current_); }
  // The epoch to send for a queued request that was made under `epoch`. A request from an earlier
  // record of the session keeps its own.
  uint64_t Latest(uint64_t epoch) const { return first_ <= epoch ? current_ : epoch; }

  bool confirmed() const { return !IsTentative(current_); }
  // The session cannot be resumed.
  bool fixed() const { return current_ == kFixedEpoch; }
  // Another daemon may have acquired or renewed holds for the session.
  bool resumed() const { return resumed_; }
  bool began_with_resume() const { return IsTentative(first_); }
  // Whether the epoch has changed since this record was created.
  bool raised() const { return current_ != first_; }

  // ---- How a resume that presents a secret with this epoch relates to the record

  // A later attempt has been confirmed.
  bool IsStale(uint64_t presented) const { return TentativeEpoch(presented) < current_; }
  // The unconfirmed attempt presented the same secret.
  bool IsRepeated(uint64_t presented) const { return TentativeEpoch(presented) == current_; }
  // The client's last `opened` came from this record, and not from another daemon.
  bool IsOwn(uint64_t presented) const {
    return IsRepeated(presented) || std::ranges::find(offered_, presented) != offered_.end();
  }

 private:
  // The response to a resume may be lost, and so may the next one.
  static constexpr size_t kOffersKept = 4;

  uint64_t first_;
  uint64_t current_;
  absl::InlinedVector<uint64_t, 2> offered_;  // the latest last
  bool resumed_ = false;
};

}  // namespace holdfast::engine
