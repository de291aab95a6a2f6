// SPDX-License-Identifier: Apache-2.0
//
// Epochs order the streams of a resumable session, without comparing clocks. A store ignores a
// request whose epoch is below that of the hold (HoldRef).
//
// The resume secret carries an even epoch. All attempts to resume with one secret share the next
// odd number, the tentative epoch, so they cannot displace each other. Each attempt offers the
// client a new secret with a greater even epoch, and starts to use that epoch when the client
// confirms. A client confirms only one attempt, which then fences out the others.
#pragma once

#include <cstdint>

namespace holdfast {

// The epoch of sessionless locks and of sessions that cannot be resumed.
inline constexpr uint64_t kFixedEpoch = 1;

// The epoch of a resume attempt. Secrets issued by older releases can be odd.
constexpr uint64_t TentativeEpoch(uint64_t of_secret) { return (of_secret + 1) | 1; }

constexpr bool IsTentative(uint64_t epoch) { return epoch > kFixedEpoch && epoch % 2 == 1; }

// The epoch that an attempt offers. `random` tells the offers of different attempts apart.
constexpr uint64_t OfferedEpoch(uint64_t of_secret, uint32_t random) {
  return TentativeEpoch(of_secret) + 1 + 2 * uint64_t{random};
}

// The epoch for a release that the client did not request. Under a tentative epoch another attempt
// may be the live one, so such a release must not reach any hold that an attempt has taken over.
constexpr uint64_t CleanupEpoch(uint64_t epoch) { return IsTentative(epoch) ? epoch - 1 : epoch; }

}  // namespace holdfast
