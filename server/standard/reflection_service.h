// SPDX-License-Identifier: Apache-2.0
//
// gRPC's server reflection, of the messages that are compiled in. gRPC's own implementation has a
// thread that would take turns with ours at the connections (completion_thread.h).
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/rpc/service.h"

namespace holdfast::server {

// Versions v1 and v1alpha. `services`: the names that it lists.
std::unique_ptr<Service> MakeReflectionService(std::vector<std::string> services);
std::unique_ptr<Service> MakeAlphaReflectionService(std::vector<std::string> services);

}  // namespace holdfast::server
