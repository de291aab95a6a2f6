// SPDX-License-Identifier: Apache-2.0
//
// A holder's or waiter's client, for people and as JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "holdfast/v1/types.pb.h"

namespace holdfast::cli {

// "client billing on pod-7 (pid 12, identity alice), daemon k3fa6zq2 on pod-7".
std::string Describe(const v1::ClientInfo& client);
nlohmann::json ToJson(const v1::ClientInfo& client);

}  // namespace holdfast::cli
