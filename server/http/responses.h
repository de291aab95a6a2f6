// SPDX-License-Identifier: Apache-2.0
//
// The JSON that the HTTP API sends. openapi.json specifies it.
#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "server/hold/handle.h"
#include "server/hold/validity.h"
#include "server/http/message.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// RFC 9457 problem documents.
HttpResponse Problem(const absl::Status& error);
HttpResponse Problem(unsigned status, const absl::Status& error);
HttpResponse Problem(const engine::NotAcquired& refusal);

HttpResponse GrantResponse(const engine::Grant& grant);
HttpResponse RenewResponse(const engine::RenewAnswer& renewal);
HttpResponse ReleaseResponse();
HttpResponse ForceReleaseResponse(const engine::ForceAnswer& answer);
HttpResponse InspectResponse(const engine::InspectAnswer& lock);
HttpResponse HealthyResponse();

// The start of a hold's stream, and its further lines.
HttpResponse HoldResponse(const engine::Grant& grant, const LockHandle& handle, bool direct);
std::string ValidLine(const Validity& validity);
std::string DrainingLine(absl::Duration limit);
std::string LostLine(LossReason reason);
std::string ReleasedLine();
std::string EndedLine(const absl::Status& why);

}  // namespace holdfast::server
