// SPDX-License-Identifier: Apache-2.0
#include "server/process/crash_report.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstring>

#include "absl/debugging/failure_signal_handler.h"
#include "absl/debugging/stacktrace.h"
#include "absl/strings/str_format.h"
#include "src/base/version.h"

namespace holdfast::server {
namespace {

constexpr std::array kCrashSignals = {SIGSEGV, SIGILL, SIGFPE, SIGABRT, SIGBUS, SIGTRAP};

std::array<char, 256> crash_headline = {};

// Abseil's own unwinder needs frame pointers, which neither our code nor its libraries keep.
int UnwindByTables(void** frames, int* sizes, int max_depth, int /*skip*/, const void* /*context*/,
                   int* dropped) {
  const int depth = backtrace(frames, max_depth);
  if (sizes != nullptr) std::fill_n(sizes, depth, 0);
  if (dropped != nullptr) *dropped = 0;
  return depth;
}

// Abseil calls this with each line that it has already written to stderr.
void WriteHeadlineOnce(const char* /*line*/) {
  static std::atomic_flag written;
  if (written.test_and_set()) return;
  [[maybe_unused]] const ssize_t ignored =
      write(STDERR_FILENO, crash_headline.data(), std::strlen(crash_headline.data()));
}

// Process 1, as in a container, survives the signal that Abseil raises again. A real fault recurs
// before the alarm, and can dump core.
void ExitSoon(int number) {
  static std::atomic<int> exit_code;
  exit_code = 128 + number;
  static_cast<void>(std::signal(number, SIG_DFL));
  static_cast<void>(std::signal(SIGALRM, [](int) { _exit(exit_code); }));
  alarm(1);
}

}  // namespace

sigset_t AllSignalsButCrashes() {
  sigset_t signals;
  sigfillset(&signals);
  for (const int number : kCrashSignals) sigdelset(&signals, number);
  return signals;
}

void ReportCrashes() {
  if (getpid() == 1) {
    for (const int number : kCrashSignals) static_cast<void>(std::signal(number, ExitSoon));
  }
  Dl_info program = {};
  dladdr(crash_headline.data(), &program);
  absl::SNPrintF(crash_headline.data(), crash_headline.size(),
                 "holdfastd %s has crashed; it was loaded at %p\n", VersionAndCommit(),
                 program.dli_fbase);
  // The first call loads a library, which a signal handler must not do.
  void* frame = nullptr;
  backtrace(&frame, 1);
  absl::SetStackUnwinder(UnwindByTables);

  absl::FailureSignalHandlerOptions options;
  options.writerfn = WriteHeadlineOnce;
  options.call_previous_handler = true;  // ExitSoon, or a sanitizer's
  // Abseil takes SIGTERM for a failure too.
  const auto on_term = std::signal(SIGTERM, SIG_DFL);
  absl::InstallFailureSignalHandler(options);
  static_cast<void>(std::signal(SIGTERM, on_term));
}

}  // namespace holdfast::server
