// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/script_text.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"

namespace holdfast::redis {
namespace {

bool IsPartOfName(char c) { return absl::ascii_isalnum(c) || c == '_'; }

bool IsQuote(char c) { return c == '\'' || c == '"'; }

// The length of the first token of `rest`: a quoted string, a name or number, or the text between
// those.
size_t PieceLength(absl::string_view rest) {
  size_t n = 1;
  if (IsQuote(rest[0])) {
    while (n < rest.size() && rest[n] != rest[0]) n += rest[n] == '\\' ? 2 : 1;
    return std::min(n + 1, rest.size());
  }
  const bool is_name = IsPartOfName(rest[0]);
  while (n < rest.size() && IsPartOfName(rest[n]) == is_name && !IsQuote(rest[n])) ++n;
  return n;
}

}  // namespace

void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out) {
  for (absl::string_view line : absl::StrSplit(source, '\n')) {
    line = absl::StripAsciiWhitespace(line);
    if (line.empty() || absl::StartsWith(line, "--")) continue;
    while (!line.empty()) {
      const absl::string_view piece = line.substr(0, PieceLength(line));
      const auto word = absl::ascii_isupper(piece[0]) ? words.find(piece) : words.end();
      const absl::string_view text = word != words.end() ? absl::string_view(word->second) : piece;
      out->append(text.data(), text.size());
      line.remove_prefix(piece.size());
    }
    out->push_back('\n');
  }
}

}  // namespace holdfast::redis
