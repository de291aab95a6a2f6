// SPDX-License-Identifier: Apache-2.0
//
// The services of the contract. All methods take raw bytes (decode.h says why).
#pragma once

#include <memory>

#include "server/front/front.h"
#include "server/grpc/call_status.h"
#include "server/grpc/connections.h"
#include "server/rpc/service.h"

namespace holdfast::server {

inline constexpr char kLockServiceName[] = "holdfast.v1.LockService";

// `front` outlives the service.
std::unique_ptr<Service> MakeLockService(const Front& front);
std::unique_ptr<Service> MakeAdminService(const Front& front);

// Serves one call of AdminService.Diagnose.
void StartDiagnose(const Front& front, std::unique_ptr<UnaryTransport> call);
// The same for AdminService.ListDaemons.
void StartListDaemons(const Front& front, std::unique_ptr<UnaryTransport> transport);

}  // namespace holdfast::server
