// SPDX-License-Identifier: Apache-2.0
#include "client/lib/process_metadata.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <fstream>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "client/lib/endpoint.h"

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

const char* ProgramName() {
#ifdef __linux__
  return program_invocation_short_name;
#else
  const char* const name = getprogname();
  return name == nullptr ? "" : name;
#endif
}

}  // namespace

void AddProcessMetadata(grpc::ClientContext& context, absl::string_view name) {
  std::array<char, _POSIX_HOST_NAME_MAX + 1> host = {};
  gethostname(host.data(), host.size() - 1);
  AddIfPrintable(context, "holdfast-client-name", IsPrintable(name) ? name : ProgramName());
  AddIfPrintable(context, "holdfast-client-host", host.data());
  context.AddMetadata("holdfast-client-pid", std::to_string(getpid()));
}

std::optional<v1::ClientProcess> DescribeProcess(absl::string_view address) {
  v1::ClientProcess process;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> *process.mutable_boot_id();
  struct stat file = {};
  if (address.empty() || process.boot_id().empty() || stat("/proc/self/ns/pid", &file) != 0) {
    return std::nullopt;
  }
  process.set_pid_namespace(file.st_ino);
  process.set_pid(static_cast<uint32_t>(getpid()));
  const std::string socket(SocketPathOf(address));
  if (socket.empty()) {
    uint32_t port = 0;
    if (absl::SimpleAtoi(address.substr(address.rfind(':') + 1), &port)) process.set_port(port);
  } else if (stat(socket.c_str(), &file) == 0) {
    process.set_socket_device(static_cast<uint64_t>(file.st_dev));
    process.set_socket_inode(file.st_ino);
  }
  return process;
}

}  // namespace holdfast::client
