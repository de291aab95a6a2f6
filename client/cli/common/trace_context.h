// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdlib>
#include <string>

#include "src/base/limits.h"
#include "src/base/names.h"

namespace holdfast::cli {

// The variable TRACEPARENT, in which OpenTelemetry passes a trace to child processes. A value that
// the daemon would reject is ignored, because tracing must not make a job fail.
inline std::string TraceparentFromEnvironment() {
  const char* const value = std::getenv("TRACEPARENT");
  const bool usable =
      value != nullptr && CheckId(value, "traceparent", limits::kMaxTraceparentBytes).ok();
  return usable ? value : "";
}

}  // namespace holdfast::cli
