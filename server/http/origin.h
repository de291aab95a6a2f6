// SPDX-License-Identifier: Apache-2.0
//
// The checks that keep web pages away from a daemon on the browser's host.
#pragma once

#include "absl/strings/string_view.h"
#include "server/http/message.h"

namespace holdfast::server {

// Whether a Host header is localhost or a loopback address, which rules out DNS rebinding. Any port
// is accepted, because a tunnel may have another one.
bool NamesThisHost(absl::string_view host_header);

// Whether a browser has sent the request for a page of another origin.
bool IsCrossOrigin(const HttpRequest& request);

}  // namespace holdfast::server
