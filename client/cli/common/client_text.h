// SPDX-License-Identifier: Apache-2.0
//
// The client of a hold, a wait or a session, for people and as JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "holdfast/v1/admin.pb.h"

namespace holdfast::cli {

// "client billing on pod-7 (pid 12, identity alice), daemon k3fa6zq2 on pod-7".
std::string Describe(const v1::ClientInfo& client);
nlohmann::json ToJson(const v1::ClientInfo& client);

// "billing on pod-7 (pid 12)".
std::string DescribeProcess(const v1::SessionInfo& session);
// "holds a, prod:b and 3 more; waits for c". Empty if it does neither.
std::string DescribeKeys(const v1::SessionInfo& session);

}  // namespace holdfast::cli
