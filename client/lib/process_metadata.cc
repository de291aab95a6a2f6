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
bool IsPrintable(absl::string_view value) {
  return !value.empty() && std::ranges::all_of(value, absl::ascii_isprint);
}

void AddIfPrintable(grpc::ClientContext& context, const char* name, absl::string_view value) {
  value = absl::StripAsciiWhitespace(value);  // HTTP/2 forbids it at either end
  if (IsPrintable(value)) context.AddMetadata(name, std::string(value));
}

}  // namespace

void AddProcessMetadata(grpc::ClientContext& context, absl::string_view name) {
  std::array<char, HOST_NAME_MAX + 1> host = {};
  gethostname(host.data(), host.size() - 1);
  AddIfPrintable(context, "holdfast-client-name",
                 IsPrintable(name) ? name : program_invocation_short_name);
  AddIfPrintable(context, "holdfast-client-host", host.data());
  context.AddMetadata("holdfast-client-pid", std::to_string(getpid()));
}

}  // namespace holdfast::client
