// SPDX-License-Identifier: Apache-2.0
//
// Describes the program behind a call, from its metadata and its connection.
#pragma once

#include <functional>
#include <string>

#include "holdfast/v1/session.pb.h"
#include "server/front/front.h"
#include "src/engine/api/client_info.h"

namespace holdfast::server {

// Returns the value of a header, given its name in lower case, or an empty string.
using HeaderLookup = std::function<absl::string_view(const char* name)>;

ProcessClaim ClaimOf(const v1::ClientProcess& process);

// Metadata that is not printable or too long is ignored: it must not cost anybody a lock.
engine::ClientPtr SessionClientOf(const Front& front, const Connection& connection,
                                  const HeaderLookup& headers, const SharedText& principal,
                                  const std::string& name);
// Has the same id for each call of the same program.
engine::ClientPtr SessionlessClientOf(const Front& front, const Connection& connection,
                                      const HeaderLookup& headers, const SharedText& principal);

}  // namespace holdfast::server
