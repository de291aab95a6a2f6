// SPDX-License-Identifier: Apache-2.0
//
// The JSON of the console's API; web/types.d.ts describes it.
#pragma once

#include <google/protobuf/message.h>

#include <nlohmann/json.hpp>

#include "server/metrics/sample.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// False if the text is not such a message in protobuf's JSON form.
bool FromJson(const std::string& text, google::protobuf::Message& message);

// In protobuf's JSON form.
nlohmann::json ToJson(const google::protobuf::Message& message);
// One row of the list of locks. Protobuf's conversion is too slow for thousands of them.
nlohmann::json ToJson(const engine::InspectAnswer& lock);
nlohmann::json ToJson(const Sample& sample, BootTime now);
nlohmann::json ToJson(const engine::HistoryEvent& incident, BootTime now);

}  // namespace holdfast::server
