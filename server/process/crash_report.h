// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <csignal>

namespace holdfast::server {

// From now on, a signal such as SIGSEGV or SIGABRT writes its name, the version and a stack trace
// to stderr, and then ends the process as it would have. scripts/symbolize reads that trace. Call
// it before any thread starts.
void ReportCrashes();

// The mask for a thread that handles no signals. A fault whose signal is blocked leaves no trace.
sigset_t AllSignalsButCrashes();

}  // namespace holdfast::server
