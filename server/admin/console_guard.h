// SPDX-License-Identifier: Apache-2.0
//
// Decides who may use the console. A browser on this host needs no credentials; any other client
// needs a token of the policy. The Host check stops DNS rebinding, and the Origin check stops
// requests made by other sites.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "server/access/access_control.h"
#include "server/http/message.h"

namespace holdfast::server {

struct ConsoleUser {
  Principal principal;  // what it may do is up to the policy
  std::string peer;     // for the audit log
  bool authenticated = false;
};

// UNAUTHENTICATED if a token could help, else PERMISSION_DENIED. The token is that of a Bearer
// header, or the password of Basic authentication, for which browsers have a prompt.
absl::StatusOr<ConsoleUser> AdmitToConsole(const HttpRequest& request, AccessControl& access);

}  // namespace holdfast::server
