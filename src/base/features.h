// SPDX-License-Identifier: Apache-2.0
//
// The names of optional protocol features (SessionOpen.features in session.proto).
#pragma once

#include "absl/time/time.h"

namespace holdfast {

inline constexpr const char* kDetachFeature = "detach";
inline constexpr const char* kHealthFeature = "health";
inline constexpr const char* kReleaseAtExitFeature = "release-at-exit";
inline constexpr const char* kResumeFeature = "resume";

// The client names of the sessions whose locks the daemon records as jobs.
inline constexpr const char* kRunClientName = "holdfast run";
inline constexpr const char* kHoldClientName = "holdfast hold";

// With kHealthFeature: the time between two `health` events of a resume that waits for the store.
inline constexpr absl::Duration kResumeProgressInterval = absl::Milliseconds(500);
// A daemon whose store responds to nothing for this long is impaired, and a client does not move to
// a daemon whose store takes this long.
inline constexpr absl::Duration kSilentStoreTime = absl::Seconds(5);

}  // namespace holdfast
