// SPDX-License-Identifier: Apache-2.0
//
// A witness is an entry in etcd or ZooKeeper that only one daemon writes, in the same transactions
// as its records. If it is older than its last acknowledged write, the service has lost data. The
// service's revision cannot show that: elections, restore tools and other writers all raise it.
//
// A dead daemon's witness expires. This class says until when a missing witness is a loss too.
// After that time, every lease that the daemon has granted is over.
#pragma once

#include <algorithm>

#include "absl/time/time.h"
#include "src/base/clock.h"

namespace holdfast {

// A connected daemon extends its witness at least this often.
inline constexpr absl::Duration kWitnessRenewal = absl::Minutes(1);

class WitnessTerm {
 public:
  explicit WitnessTerm(absl::Duration max_lease) : term_(max_lease + 4 * kWitnessRenewal) {}

  // How long the service must keep the witness. It expires by another clock, which may be faster.
  absl::Duration keep() const { return term_ * 1.01; }
  // The service has acknowledged that it keeps the witness for keep(), from `sent` or later.
  void Extend(BootTime sent) { end_ = std::max(end_, sent + term_); }

  bool MustExist(BootTime now) const { return now < end_; }
  bool NeedsRenewal(BootTime now) const { return now + term_ >= end_ + kWitnessRenewal; }

 private:
  const absl::Duration term_;
  BootTime end_;
};

}  // namespace holdfast
