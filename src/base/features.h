// SPDX-License-Identifier: Apache-2.0
//
// The names of optional protocol features (SessionOpen.features in session.proto).
#pragma once

namespace holdfast {

inline constexpr const char* kDetachFeature = "detach";
inline constexpr const char* kHealthFeature = "health";
inline constexpr const char* kResumeFeature = "resume";

}  // namespace holdfast
