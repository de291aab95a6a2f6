// SPDX-License-Identifier: Apache-2.0
//
// The id of a sessionless hold carries the lease that it was acquired with. No daemon keeps a
// record of such a hold, and this lets any of them renew it for the same lease, on any store.
#pragma once

#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "src/base/limits.h"
#include "src/base/shared_text.h"

namespace holdfast::engine {

inline SharedText SessionlessHoldId(const SharedText& random, absl::Duration lease) {
  if (lease == limits::kDefaultLease) return random;
  return absl::StrCat(random, "_",
                      absl::ToInt64Milliseconds(absl::Ceil(lease, absl::Milliseconds(1))));
}

// The default lease if the id carries none, as in all ids of older releases.
inline absl::Duration LeaseOfHoldId(absl::string_view hold_id) {
  const size_t mark = hold_id.rfind('_');
  uint32_t millis = 0;
  const bool has_lease =
      mark != absl::string_view::npos && absl::SimpleAtoi(hold_id.substr(mark + 1), &millis);
  return has_lease && millis > 0 ? absl::Milliseconds(millis) : limits::kDefaultLease;
}

}  // namespace holdfast::engine
