// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/script_text.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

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
  std::fprintf(stderr, "a script uses the undefined constant %s\n", std::string(word).c_str());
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

constexpr absl::string_view kRequire = "require('";

[[noreturn]] void DieOf(absl::string_view fault, absl::string_view name) {
  std::fprintf(stderr, "%s\n", absl::StrCat("a script ", fault, ": ", name).c_str());
  std::abort();
}

class Linker {
 public:
  explicit Linker(const ModuleSources& modules) : modules_(modules) {}

  std::string Link(absl::string_view script) {
    std::string body;
    size_t statement = 0;  // where the latest top-level statement begins
    size_t loader_at = 0;  // in front of the first one that needs it, so a fast path goes without
    for (const absl::string_view line : absl::StrSplit(script, '\n')) {
      const std::vector<absl::string_view> words = absl::StrSplit(line, absl::ByAnyChar(" '"));
      if (words[0] == "local" || words[0] == "if" || words[0] == "for" || words[0] == "return") {
        statement = body.size();
      }
      if (required_.empty()) loader_at = statement;
      const bool copies = words.size() == 6 && words[0] == "local" && words[3] == "require(" &&
                          absl::StartsWith(words[5], ").") &&
                          std::ranges::all_of(words[5].substr(2), IsPartOfName);
      absl::StrAppend(&body, copies ? Copy(words[4], words[5].substr(2), words[1]) : Numbered(line),
                      "\n");
    }
    return body.insert(loader_at, Loader());
  }

 private:
  absl::string_view SourceOf(absl::string_view module) const {
    const auto it = modules_.find(module);
    if (it == modules_.end()) DieOf("requires an unknown module", module);
    return it->second;
  }

  std::string Copy(absl::string_view module, absl::string_view function, absl::string_view as) {
    const absl::string_view source = SourceOf(module);
    const std::string head = absl::StrCat("\nlocal function ", function, "(");
    const size_t begin = source.find(head);
    const size_t end = source.find("\nend\n", begin);
    if (end == absl::string_view::npos) DieOf("requires an unknown function", function);
    const size_t parameters = begin + head.size();
    return absl::StrCat("local function ", as, "(",
                        Numbered(source.substr(parameters, end - parameters)), "\nend");
  }

  // Replaces each module's name by its number, which is cheaper to look up.
  std::string Numbered(absl::string_view source) {
    std::string text;
    for (size_t at = source.find(kRequire); at != source.npos; at = source.find(kRequire)) {
      const size_t begin = at + kRequire.size();
      const absl::string_view name = source.substr(begin, source.find("')", begin) - begin);
      const auto number = std::ranges::find(required_, name) - required_.begin();
      if (static_cast<size_t>(number) == required_.size()) required_.push_back(name);
      absl::StrAppend(&text, source.substr(0, at), "require(", number + 1, ")");
      source.remove_prefix(std::min(source.size(), begin + name.size() + 2));
    }
    return absl::StrCat(text, source);
  }

  // Each module is a branch of one function, so a call pays only for those that it uses.
  std::string Loader() {
    std::string branches;
    std::string unloaded;
    for (size_t i = 0; i < required_.size(); ++i) {  // it grows meanwhile
      const absl::string_view name = required_[i];
      constexpr std::string_view kReturn = "\nreturn ";
      std::string source = Numbered(SourceOf(name));
      const size_t result = source.rfind(kReturn);
      if (result == std::string::npos) DieOf("requires a module that returns nothing", name);
      source.replace(result, kReturn.size(), "\nexports_ = ");
      absl::StrAppend(&branches, "elseif number_ == ", i + 1, " then\n", source, "\n");
      unloaded += "false,";
    }
    if (required_.empty()) return "";
    return absl::StrCat("local loaded_\nlocal function require(number_)\n",
                        "loaded_ = loaded_ or {", unloaded, "}\n",
                        "local exports_ = loaded_[number_]\nif exports_ then return exports_\n",
                        branches, "end\nloaded_[number_] = exports_\nreturn exports_\nend\n");
  }

  const ModuleSources& modules_;
  std::vector<absl::string_view> required_;
};

}  // namespace

std::string Link(absl::string_view script, const ModuleSources& modules) {
  return Linker(modules).Link(script);
}

void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out) {
  for (absl::string_view line : absl::StrSplit(source, '\n')) {
    const std::string filled = FilledIn(line, words);
    const absl::string_view text = absl::StripAsciiWhitespace(filled);
    if (!text.empty()) absl::StrAppend(out, text, "\n");
  }
}

}  // namespace holdfast::redis
