// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <grpcpp/client_context.h>

#include <optional>

#include "absl/strings/string_view.h"
#include "holdfast/v1/session.pb.h"

namespace holdfast::client {

// Adds this process's name, host and pid to a call that can take a lock, so that operators can find
// it. See ClientInfo in proto/holdfast/v1/types.proto.
// `name` replaces the program's name, unless it is empty or not printable ASCII.
void AddProcessMetadata(grpc::ClientContext& context, absl::string_view name = {});

// What the daemon at `address` needs to recognize a direct connection. Empty without /proc.
std::optional<v1::ClientProcess> DescribeProcess(absl::string_view address);

}  // namespace holdfast::client
