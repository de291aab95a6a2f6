// SPDX-License-Identifier: Apache-2.0
//
// Adjustments to the calling process.
#pragma once

namespace holdfast::cli {

// Occupies closed standard descriptors until the next exec, so that no socket or file gets their
// numbers. Call it before anything is opened.
void ReserveStandardDescriptors();

// For a forked helper: blocks all signals, and replaces the name and arguments that `ps` shows, so
// that `killall holdfast` and `pkill -f` reach only the main process. Async-signal-safe.
void BecomeHelper(const char* name);

}  // namespace holdfast::cli
