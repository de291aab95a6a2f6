// SPDX-License-Identifier: Apache-2.0
#include "client/cli/top/table.h"

#include <algorithm>
#include <cwchar>
#include <numeric>

#include "client/cli/common/quote.h"

namespace holdfast::cli {
namespace {

constexpr size_t kColumnGap = 2;
constexpr size_t kNarrowestColumn = 6;
constexpr size_t kNarrowestName = 12;  // of the first column, which identifies the row

// Appends the characters of `text` that fit into `width` columns, and returns their width. What
// the locale cannot print becomes '?'.
size_t AppendPrintable(absl::string_view text, size_t width, std::string* out) {
  size_t used = 0;
  while (!text.empty()) {
    std::mbstate_t state = {};
    wchar_t character = 0;
    const size_t bytes = std::mbrtowc(&character, text.data(), text.size(), &state);
    const bool is_valid = bytes > 0 && bytes <= text.size();
    const int columns = is_valid ? wcwidth(character) : -1;
    const size_t needed = columns < 0 ? 1 : static_cast<size_t>(columns);
    if (used + needed > width) break;
    used += needed;
    out->append(columns < 0 ? "?" : std::string(text.substr(0, bytes)));
    text.remove_prefix(is_valid ? bytes : 1);
  }
  return used;
}

size_t WidthOf(absl::string_view text) {
  std::string unused;
  return AppendPrintable(Plain(text), SIZE_MAX, &unused);
}

}  // namespace

std::string FitToWidth(absl::string_view text, size_t width) {
  const bool is_cut = width > 0 && WidthOf(text) > width;
  std::string fitted;
  size_t used = AppendPrintable(Plain(text), is_cut ? width - 1 : width, &fitted);
  if (is_cut) used += AppendPrintable("~", 1, &fitted);
  return fitted.append(width - used, ' ');
}

std::vector<std::string> LayOutTable(const std::vector<Column>& columns,
                                     std::vector<std::vector<std::string>> rows, size_t width) {
  auto header = rows.emplace(rows.begin());
  for (const Column& column : columns) header->push_back(column.title);
  std::vector<size_t> widths(columns.size());
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], WidthOf(row[i]));
  }
  size_t total = std::accumulate(widths.begin(), widths.end(), kColumnGap * (widths.size() - 1));
  for (; total > width; --total) {
    size_t* widest = nullptr;
    for (size_t i = 0; i < widths.size(); ++i) {
      if (columns[i].is_number || widths[i] <= (i == 0 ? kNarrowestName : kNarrowestColumn))
        continue;
      if (widest == nullptr || widths[i] >= *widest) widest = &widths[i];
    }
    if (widest == nullptr) break;
    --*widest;
  }
  std::vector<std::string> lines;
  for (const auto& row : rows) {
    std::string line;
    for (size_t i = 0; i < row.size(); ++i) {
      if (i > 0) line.append(kColumnGap, ' ');
      line += columns[i].is_number ? std::string(widths[i] - WidthOf(row[i]), ' ') + row[i]
                                   : FitToWidth(row[i], widths[i]);
    }
    line.erase(line.find_last_not_of(' ') + 1);
    lines.push_back(FitToWidth(line, width));
  }
  return lines;
}

}  // namespace holdfast::cli
