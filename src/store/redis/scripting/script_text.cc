// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/script_text.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::redis {
namespace {

bool IsPartOfName(char c) { return absl::ascii_isalnum(c) || c == '_'; }

bool IsWord(absl::string_view name) {
  return name.size() > 1 && absl::ascii_isupper(name[0]) &&
         std::none_of(name.begin(), name.end(), absl::ascii_islower) && name != "KEYS" &&
         name != "ARGV";
}

absl::string_view TextOf(absl::string_view word, const WordTexts& words) {
  const auto it = words.find(word);
  if (it != words.end()) return it->second;
  std::fprintf(stderr, "a script says %s, which is no word\n", std::string(word).c_str());
  std::abort();
}

// The length of the piece that `rest` begins with: a quotation, a name or number, or one character.
size_t PieceLength(absl::string_view rest) {
  size_t n = 1;
  if (rest[0] == '\'' || rest[0] == '"') {
    while (n < rest.size() && rest[n] != rest[0]) n += rest[n] == '\\' ? 2 : 1;
    return std::min(n + 1, rest.size());
  }
  if (IsPartOfName(rest[0])) {
    while (n < rest.size() && IsPartOfName(rest[n])) ++n;
  }
  return n;
}

std::string FilledIn(absl::string_view line, const WordTexts& words) {
  std::string out;
  while (!line.empty() && !absl::StartsWith(line, "--")) {
    const absl::string_view piece = line.substr(0, PieceLength(line));
    absl::StrAppend(&out, IsWord(piece) ? TextOf(piece, words) : piece);
    line.remove_prefix(piece.size());
  }
  return out;
}

}  // namespace

void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out) {
  for (absl::string_view line : absl::StrSplit(source, '\n')) {
    const std::string filled = FilledIn(line, words);
    const absl::string_view text = absl::StripAsciiWhitespace(filled);
    if (!text.empty()) absl::StrAppend(out, text, "\n");
  }
}

}  // namespace holdfast::redis
