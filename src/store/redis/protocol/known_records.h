// SPDX-License-Identifier: Apache-2.0
//
// Makes renewals cheaper. A known record is the daemon's copy of a hold's record in Redis. With the
// copy, the renewal script only compares the record and moves the key's expiry, and rewrites
// nothing. If the copy is stale, the comparison fails and the renewal takes the general path.
//
// That works only for a hold that ends when its key expires (lease_mark in key_layout.h): a key's
// sole hold, with one count and no minimum hold or release delay.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {

// The daemon computes the deadline of such a renewal from its prediction of the server's clock. The
// script uses that deadline only if the prediction is off by no more than this. The engine never
// gets more than the lease that it asked for.
inline constexpr absl::Duration kClockTolerance = absl::Milliseconds(200);

// Shorter leases have no known record, because kClockTolerance would be too large a part of them.
inline constexpr absl::Duration kLeastKnownLease = absl::Seconds(10);

// A known record needs no rewrite for this many leases. A daemon of an older release reads that
// whole time as the lease.
inline constexpr int kLeasesAhead = 20;

// Times are ms by the server's clock.
struct KnownRecord {
  int64_t granted = 0;    // the time of the grant; 0: nothing is known
  uint32_t lease = 0;     // from the grant until the record has to be rewritten
  uint32_t max_hold = 0;  // 0: none
  uint16_t fields = 0;    // how many fields the lock's hash has

  // From the values that a script has written; empty if they do not fit.
  static KnownRecord Of(int64_t granted, int64_t lease, int64_t max_hold_end, int64_t fields);
  // From the form in which the engine keeps it for a session's hold.
  static KnownRecord From(const RenewalNote& note);
  RenewalNote Note() const;

  // Calls `join` with the parts of the record's text in Redis (key_layout.h), as for absl::StrCat.
  template <typename Join>
  auto Spell(const HoldRef& hold, Join join) const {
    return join("1\x1f", granted, "\x1f", lease_mark::kEndsWithKey, lease, "\x1f", max_hold, "\x1f",
                "0\x1f", hold.epoch, "\x1f", hold.session);
  }
  // Whether a renewal changes nothing but the key's expiry.
  bool Allows(int64_t deadline) const {
    return granted != 0 && deadline - granted <= int64_t{lease};
  }
};

// The records of sessionless locks, which the engine does not keep.
class KnownRecords {
 public:
  KnownRecord Find(absl::string_view hold_id) const;
  void Learn(absl::string_view hold_id, const KnownRecord& record);
  void Forget(absl::string_view hold_id) { Learn(hold_id, {}); }
  void Clear() { records_.clear(); }

  size_t size() const { return records_.size(); }

 private:
  LargeMap<uint64_t, KnownRecord> records_;  // by the hash of the hold's id
};

}  // namespace holdfast::redis
