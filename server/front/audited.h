// SPDX-License-Identifier: Apache-2.0
//
// The audit records of administrative commands, shared by the gRPC service and the console.
#pragma once

#include <functional>
#include <string>

#include "src/engine/api/commands.h"

namespace holdfast::server {

// Logs the action when it is called with the engine's result, or when its last copy is destroyed.
using AuditResult = std::function<void(const decltype(engine::Reply::result)&)>;

AuditResult Audit(const engine::ForceRelease& command, const std::string& peer);
AuditResult Audit(const engine::CloseSession& command, const std::string& peer,
                  const std::string& reason);

}  // namespace holdfast::server
