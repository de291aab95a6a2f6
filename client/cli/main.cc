// SPDX-License-Identifier: Apache-2.0
#include <grpc/support/log.h>
#include <grpcpp/version_info.h>
#include <openssl/crypto.h>
#ifdef HOLDFAST_STATIC_CLI
#include <nss.h>
#endif

#include <cstdlib>
#include <iostream>
#include <sstream>
#include <string>
#include <variant>
#include <vector>

#include "client/cli/commands/commands.h"
#include "client/cli/common/options.h"
#include "client/cli/common/quote.h"
#include "client/cli/common/report.h"
#include "client/cli/process/self.h"

#if GRPC_CPP_VERSION_MINOR >= 65  // logs through Abseil
#include "absl/log/globals.h"
#endif

namespace {

void SilenceGrpc() {
#if GRPC_CPP_VERSION_MINOR >= 65
  absl::SetMinLogLevel(absl::LogSeverityAtLeast::kFatal);
#else
  gpr_set_log_function([](gpr_log_func_args*) {});
#endif
}

}  // namespace

int main(int argc, char** argv) {
  using namespace holdfast::cli;
  ReserveStandardDescriptors();
  // gRPC's threads can outlive main, and still use OpenSSL.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
#ifdef HOLDFAST_STATIC_CLI
  // Any other source in nsswitch.conf would load the host's glibc beside the linked one.
  __nss_configure_lookup("hosts", "files dns");
  __nss_configure_lookup("passwd", "files");
#endif
  // What gRPC complains of comes back as a status, which is explained.
  if (std::getenv("GRPC_VERBOSITY") == nullptr) SilenceGrpc();
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  std::stringstream usage_error;  // quotes the arguments
  auto parsed = ParseCommandLine(arguments, std::cout, usage_error);
  for (std::string text; std::getline(usage_error, text);) std::cerr << Plain(text) + "\n";
  if (const int* const exit_code = std::get_if<int>(&parsed)) {
    if (*exit_code != 0) NoteRefusedHold(arguments);
    return *exit_code;
  }
  auto& line = std::get<CommandLine>(parsed);
  line.global.program = argv[0];
  for (const std::string& warning : line.global.warnings) {
    Report(line.global).Note("warning", "warning: " + warning);
  }
  return std::visit([&](const auto& options) { return Execute(line.global, options); },
                    line.command);
}
