// SPDX-License-Identifier: Apache-2.0
//
// The id of a sessionless hold is RANDOM[TAG][.CLIENT][_LEASE]. No daemon keeps a record of such a
// hold, so the id carries what any daemon needs, on any store:
//
//  * TAG has digests of the op id and the terms of the command that created the hold. A store
//    recognizes a retry by its owner and op id alone, so the tag lets a daemon refuse a retry with
//    other terms. Older releases take the tag for a part of RANDOM.
//  * CLIENT names the caller, for listings.
//  * LEASE, in milliseconds, is the default of a renewal.
#pragma once

#include <cstdint>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/base/shared_text.h"
#include "src/engine/api/client_info.h"
#include "src/engine/api/commands.h"

namespace holdfast::engine {

// The id of a job's hold, with or without a session, begins with this. Random ids have no capitals.
// So every daemon knows which ends to record in the history of jobs.
inline constexpr absl::string_view kJobMark = "J";
inline bool IsJobHold(absl::string_view hold_id) { return absl::StartsWith(hold_id, kJobMark); }

// The TAG. It is stored, so its format must never change.
std::string CommandTag(absl::string_view op_id, const Acquire& command);
// `random` includes the tag, if there is one.
SharedText SessionlessHoldId(const SharedText& random, const ClientPtr& client,
                             absl::Duration lease);

// Whether the hold was created under this op id with other terms. False if its id has no tag.
bool WasBegunWithOtherTerms(absl::string_view hold_id, absl::string_view op_id,
                            const Acquire& command);
// Empty if the id carries none.
absl::string_view ClientOfHoldId(absl::string_view hold_id);
// The default lease if the id carries none, as in all ids of older releases.
absl::Duration LeaseOfHoldId(absl::string_view hold_id);

}  // namespace holdfast::engine
