// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <grpcpp/client_context.h>

#include "absl/strings/string_view.h"

namespace holdfast::client {

// Adds this process's name, host and pid to a call that can take a lock, so that operators can find
// it. See ClientInfo in proto/holdfast/v1/types.proto.
// `name` replaces the program's name, unless it is empty or not printable ASCII.
void AddProcessMetadata(grpc::ClientContext& context, absl::string_view name = {});

}  // namespace holdfast::client
