// SPDX-License-Identifier: Apache-2.0
//
// Findings about the daemon itself. Pure functions.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "absl/types/span.h"
#include "server/loop/engine_loop.h"
#include "server/loop/loop_snapshot.h"
#include "src/store/diagnosis.h"

namespace holdfast::server {

// Older events are no reason for a warning.
inline constexpr absl::Duration kRecently = absl::Minutes(10);
inline constexpr absl::Duration kLongWait = absl::Seconds(10);

// How a finding refers to a key that the caller did not name.
using KeyLabel = std::function<std::string(const KeyName&)>;

// The daemon and its connection to the store. No snapshot means that the loop did not answer.
void JudgeDaemon(const std::optional<LoopSnapshot>& snapshot, const std::string& store,
                 Findings* findings);

// Late renewals and outages of the last minutes.
void JudgeActivity(const LoopSnapshot& snapshot, Findings* findings);

// Whether it is recent, and old enough that a client with default settings has given up.
bool IsRecentLoss(const EngineLoop::Handover& handover);
void JudgeHandovers(absl::Span<const EngineLoop::Handover> open, Findings* findings);

// "4s", "2m10s": rounded for people.
std::string RoundedText(absl::Duration duration);

}  // namespace holdfast::server
