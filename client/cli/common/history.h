// SPDX-License-Identifier: Apache-2.0
//
// A key's recent events, for people and as JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "absl/time/time.h"
#include "holdfast/v1/lock.pb.h"

namespace holdfast::cli {

// `now` turns the event's age into a time of day.
nlohmann::json ToJson(const v1::HistoryEvent& event, absl::Time now);

// "2026-03-01T09:30:00.250Z lost (max_hold) by 1a2b (backup) after 3m, token 7".
std::string Describe(const v1::HistoryEvent& event, absl::Time now);

}  // namespace holdfast::cli
