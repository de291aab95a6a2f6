// SPDX-License-Identifier: Apache-2.0
//
// Keeps other people's text from controlling a terminal.
#pragma once

#include <string>

#include "absl/strings/string_view.h"

namespace holdfast {

// Escapes the characters beyond ASCII that a terminal obeys, or that reorder or break a line:
// U+0080 to U+009F, the line and paragraph separators, and the bidirectional controls. Each becomes
// \uXXXX, so JSON stays valid and keeps its meaning. All other bytes stay as they are.
std::string EscapeUnicodeControls(absl::string_view text);

}  // namespace holdfast
