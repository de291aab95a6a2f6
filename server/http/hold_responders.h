// SPDX-License-Identifier: Apache-2.0
//
// The HTTP encoding of holds and releases. Each result keeps a pointer to `client`.
#pragma once

#include <memory>

#include "server/hold/responders.h"
#include "server/http/client.h"

namespace holdfast::server {

std::shared_ptr<HoldResponder> HoldResponderFor(HttpClient& client);
std::shared_ptr<ReleaseResponder> ReleaseResponderFor(HttpClient& client);

}  // namespace holdfast::server
