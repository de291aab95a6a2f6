// SPDX-License-Identifier: Apache-2.0
//
// The id of a sessionless hold is RANDOM[.CLIENT][_LEASE]. No daemon keeps a record of such a hold,
// and this lets any of them renew it for the same lease and name its client, on any store.
// RANDOM may end with the tag of its command (core/command_tag.h).
#pragma once

#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "src/base/limits.h"
#include "src/base/shared_text.h"
#include "src/engine/api/client_info.h"

namespace holdfast::engine {

inline SharedText SessionlessHoldId(const SharedText& random, const ClientPtr& client,
                                    absl::Duration lease) {
  SharedText id = random;
  if (client != nullptr) id = absl::StrCat(id, ".", client->id);
  if (lease == limits::kDefaultLease) return id;
  return absl::StrCat(id, "_", absl::ToInt64Milliseconds(absl::Ceil(lease, absl::Milliseconds(1))));
}

// Empty if the id carries none.
inline absl::string_view ClientOfHoldId(absl::string_view hold_id) {
  const size_t mark = hold_id.find('.');
  if (mark == absl::string_view::npos) return {};
  hold_id.remove_prefix(mark + 1);
  return hold_id.substr(0, hold_id.find('_'));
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
