// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace holdfast::server {

// From now on, a signal such as SIGSEGV or SIGABRT writes its name, the version and a stack trace
// to stderr, and then ends the process as it would have. scripts/symbolize reads that trace. Call
// it before any thread starts.
void ReportCrashes();

}  // namespace holdfast::server
