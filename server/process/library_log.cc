// SPDX-License-Identifier: Apache-2.0
//
// gRPC since 1.65 and protobuf since 22 log through Abseil. Older releases have hooks of their own.
#include "server/process/library_log.h"

#include <google/protobuf/stubs/common.h>
#include <grpc/support/log.h>
#include <grpcpp/version_info.h>

#include <string>

#include "absl/strings/string_view.h"
#include "server/process/log.h"

#if GOOGLE_PROTOBUF_VERSION >= 4022000
#include "absl/log/globals.h"
#include "absl/log/initialize.h"
#include "absl/log/log_sink.h"
#include "absl/log/log_sink_registry.h"
#else
#include <google/protobuf/stubs/logging.h>
#endif

namespace holdfast::server {
namespace {

void LogLibraryLine(absl::string_view library, absl::string_view path, absl::string_view message) {
  LogDebug(message, {{"from", std::string(library)},
                     {"file", std::string(path.substr(path.rfind('/') + 1))}});
}

#if GOOGLE_PROTOBUF_VERSION >= 4022000
class AbseilSink final : public absl::LogSink {
 public:
  AbseilSink() {
    absl::InitializeLog();
    absl::SetStderrThreshold(absl::LogSeverityAtLeast::kFatal);
    absl::AddLogSink(this);
  }

  void Send(const absl::LogEntry& entry) override {
    const absl::string_view path = entry.source_filename();
    const bool is_protobuf = path.find("google/protobuf/") != absl::string_view::npos;
    LogLibraryLine(is_protobuf ? "protobuf" : "grpc", path, entry.text_message());
  }
};
#endif

}  // namespace

void CaptureLibraryLogs() {
#if GOOGLE_PROTOBUF_VERSION >= 4022000
  [[maybe_unused]] static const auto* const kSink = new AbseilSink;  // outlives gRPC's threads
#else
  google::protobuf::SetLogHandler(
      [](google::protobuf::LogLevel, const char* path, int, const std::string& message) {
        LogLibraryLine("protobuf", path, message);
      });
#endif
#if GRPC_CPP_VERSION_MINOR < 65
  gpr_set_log_function(
      [](gpr_log_func_args* line) { LogLibraryLine("grpc", line->file, line->message); });
#endif
}

}  // namespace holdfast::server
