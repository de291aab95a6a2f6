// SPDX-License-Identifier: Apache-2.0
#include "client/lib/process_metadata.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <string>

#include "absl/strings/ascii.h"

namespace holdfast::client {
namespace {

// gRPC aborts on a value that is not printable ASCII.
void AddIfPrintable(grpc::ClientContext& context, const char* name, const std::string& value) {
  if (!value.empty() && std::ranges::all_of(value, absl::ascii_isgraph)) {
    context.AddMetadata(name, value);
  }
}

}  // namespace

void AddProcessMetadata(grpc::ClientContext& context) {
  std::array<char, HOST_NAME_MAX + 1> host = {};
  gethostname(host.data(), host.size() - 1);
  AddIfPrintable(context, "holdfast-client-name", program_invocation_short_name);
  AddIfPrintable(context, "holdfast-client-host", host.data());
  context.AddMetadata("holdfast-client-pid", std::to_string(getpid()));
}

}  // namespace holdfast::client
