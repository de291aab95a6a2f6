// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "absl/strings/str_cat.h"
#include "src/store/diagnosis.h"

namespace holdfast::testing {

// The warnings and errors among the findings, one a line: "warning CHECK: MESSAGE".
inline std::string ProblemsIn(const Findings& findings) {
  std::string text;
  for (const Finding& finding : findings) {
    if (finding.severity < Severity::kWarning) continue;
    absl::StrAppend(&text, finding.severity == Severity::kError ? "error " : "warning ",
                    finding.check, ": ", finding.message, "\n");
  }
  return text;
}

}  // namespace holdfast::testing
