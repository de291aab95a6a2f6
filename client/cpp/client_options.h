// SPDX-License-Identifier: Apache-2.0
//
// Completes and checks a client's options.
#pragma once

#include "client/lib/dialer.h"
#include "holdfast/options.h"

namespace holdfast::client {

// Fills empty options from the HOLDFAST_* variables, and sets the default address.
ClientOptions WithEnvironment(ClientOptions options);

// Checks the options that Dialer::Validate does not.
absl::Status CheckOptions(const ClientOptions& options);

DialOptions DialOptionsOf(const ClientOptions& options);

}  // namespace holdfast::client
