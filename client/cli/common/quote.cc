// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/quote.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "src/base/terminal_text.h"

namespace holdfast::cli {

std::string Quote(absl::string_view text) {
  const auto is_plain = [](unsigned char c) {
    return absl::ascii_isalnum(c) ||
           absl::string_view("-_./:@%+,=").find(static_cast<char>(c)) != absl::string_view::npos;
  };
  if (!text.empty() && std::all_of(text.begin(), text.end(), is_plain)) return std::string(text);
  return absl::StrCat("'", absl::StrReplaceAll(text, {{"'", "'\\''"}}), "'");
}

std::string Plain(absl::string_view text) {
  std::string plain;
  for (size_t i = 0; i < text.size(); ++i) {
    // U+0080 to U+009F in UTF-8, which some terminals obey, too.
    const bool is_wide =
        text[i] == '\xC2' && i + 1 < text.size() && static_cast<unsigned char>(text[i + 1]) < 0xA0;
    const size_t length = is_wide ? 2 : 1;
    const absl::string_view character = text.substr(i, length);
    const bool is_control = is_wide || absl::ascii_iscntrl(static_cast<unsigned char>(text[i]));
    absl::StrAppend(&plain, is_control ? absl::CHexEscape(character) : std::string(character));
    i += length - 1;
  }
  return EscapeUnicodeControls(plain);
}

}  // namespace holdfast::cli
