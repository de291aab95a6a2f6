// SPDX-License-Identifier: Apache-2.0
//
// Text in terminal columns. Widths follow the locale's LC_CTYPE. Pure functions.
#pragma once

#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::cli {

// Exactly `width` columns of `text`, padded or cut. Control characters become escapes.
std::string FitToWidth(absl::string_view text, size_t width);

struct Column {
  std::string title;
  bool is_number = false;  // aligned to the right, and never narrowed
};

// The header and one line for each row, `width` columns wide. The widest text column is narrowed
// first.
std::vector<std::string> LayOutTable(const std::vector<Column>& columns,
                                     std::vector<std::vector<std::string>> rows, size_t width);

}  // namespace holdfast::cli
