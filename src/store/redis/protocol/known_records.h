// SPDX-License-Identifier: Apache-2.0
//
// How the records of holds read that end with their keys (lease_mark). With that a renewal only
// compares the record, and moves the key's expiry. Only of holds that were alone in their lock,
// with one count and neither min hold nor release delay.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {

// How far the server's clock may be from where it is expected while a renewal still writes down a
// deadline that was computed here. An engine is told no more than the lease that it asked for.
inline constexpr absl::Duration kClockTolerance = absl::Milliseconds(200);

// Of shorter leases nothing is known: kClockTolerance would be too large a part of them.
inline constexpr absl::Duration kLeastKnownLease = absl::Seconds(10);

// For so many leases such a record is good. A daemon that knows nothing of them takes that for the
// lease.
inline constexpr int kLeasesAhead = 20;

// Times are ms by the server's clock.
struct KnownRecord {
  int64_t granted = 0;    // 0: nothing is known
  uint32_t lease = 0;     // from the grant until when it may be renewed so
  uint32_t max_hold = 0;  // 0: none
  uint16_t fields = 0;    // how many its lock has

  // As a script has written it; nothing where that does not fit in here.
  static KnownRecord Of(int64_t granted, int64_t lease, int64_t max_hold_end, int64_t fields);
  // As the engine keeps it for a hold of its own.
  static KnownRecord From(const RenewalNote& note);
  RenewalNote Note() const;

  // As it stands in Redis (key_layout.h): calls `join` with the parts, as for absl::StrCat.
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

// Those of bare leases, of which no engine keeps anything.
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
