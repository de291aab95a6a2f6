// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/script_text.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/types/span.h"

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

bool IsQuote(char c) { return c == '\'' || c == '"'; }

// The length of the piece that `rest` begins with: a quotation, a name or number, or what stands
// between those. A comment begins a piece.
size_t PieceLength(absl::string_view rest) {
  size_t n = 1;
  if (IsQuote(rest[0])) {
    while (n < rest.size() && rest[n] != rest[0]) n += rest[n] == '\\' ? 2 : 1;
    return std::min(n + 1, rest.size());
  }
  const bool is_name = IsPartOfName(rest[0]);
  while (n < rest.size() && IsPartOfName(rest[n]) == is_name && !IsQuote(rest[n]) && rest[n] != '-')
    ++n;
  return n;
}

std::string FilledIn(absl::string_view line, const WordTexts& words) {
  std::string out;
  out.reserve(line.size());
  while (!line.empty()) {
    const absl::string_view piece = line.substr(0, PieceLength(line));
    const absl::string_view text = IsWord(piece) ? TextOf(piece, words) : piece;
    out.append(text.data(), text.size());
    line.remove_prefix(piece.size());
  }
  return out;
}

[[noreturn]] void DieOf(absl::string_view fault, absl::string_view name) {
  std::fprintf(stderr, "%s\n", absl::StrCat("a script ", fault, ": ", name).c_str());
  std::abort();
}

// The lines of `source` that have code, without their comments.
std::vector<absl::string_view> CodeLines(absl::string_view source) {
  std::vector<absl::string_view> lines;
  for (const absl::string_view line : absl::StrSplit(source, '\n')) {
    size_t end = absl::StrContains(line, "--") ? 0 : line.size();
    while (end < line.size() && !absl::StartsWith(line.substr(end), "--")) {
      end += PieceLength(line.substr(end));
    }
    const absl::string_view code = absl::StripTrailingAsciiWhitespace(line.substr(0, end));
    if (!code.empty()) lines.push_back(code);
  }
  return lines;
}

// Removes the name that `rest` begins with, and returns it. It may be empty.
absl::string_view ConsumeName(absl::string_view& rest) {
  const auto length = std::ranges::find_if_not(rest, IsPartOfName) - rest.begin();
  const absl::string_view name = rest.substr(0, static_cast<size_t>(length));
  rest.remove_prefix(name.size());
  return name;
}

// What a name in a source stands for. A module that returns a function has it under the empty name.
struct Reference {
  absl::string_view module;
  absl::string_view function;
};
// The modules and functions that a piece of code sees, by their names there.
using Scope = absl::flat_hash_map<absl::string_view, Reference>;

// Reads `local name = require('module')`, which `.function` may follow.
std::optional<std::pair<absl::string_view, Reference>> ParseRequire(absl::string_view line) {
  if (!absl::ConsumePrefix(&line, "local ")) return std::nullopt;
  const absl::string_view name = ConsumeName(line);
  if (!absl::ConsumePrefix(&line, " = require('")) return std::nullopt;
  Reference reference = {ConsumeName(line), ""};
  if (!absl::ConsumePrefix(&line, "')")) return std::nullopt;
  if (absl::ConsumePrefix(&line, ".")) reference.function = ConsumeName(line);
  if (!line.empty()) return std::nullopt;
  return std::pair(name, reference);
}

struct Function {
  std::vector<absl::string_view> parameters;
  std::string body;
  Scope scope;
};
using Module = std::map<absl::string_view, Function>;

Module ParseModule(absl::string_view module, absl::string_view source) {
  Module functions;
  Scope scope;
  Function* open = nullptr;  // whose `end` is still to come
  for (absl::string_view line : CodeLines(source)) {
    if (open != nullptr && line == "end") {
      open = nullptr;
    } else if (open != nullptr) {
      absl::StrAppend(&open->body, line, "\n");
    } else if (const auto required = ParseRequire(line)) {
      scope.insert(*required);
    } else if (absl::ConsumePrefix(&line, "local function ") ||
               absl::ConsumePrefix(&line, "return function")) {
      const absl::string_view name = ConsumeName(line);
      const size_t close = line.find(')');
      if (close == line.npos || absl::StrContains(line.substr(0, close), "...")) {
        DieOf("has parameters that cannot be linked", line);
      }
      scope[name] = {module, name};
      open = &functions[name];
      open->parameters = absl::StrSplit(line.substr(1, close - 1), ", ", absl::SkipEmpty());
      open->scope = scope;
      absl::string_view body = line.substr(close + 1);
      if (absl::ConsumeSuffix(&body, " end"))
        std::exchange(open, nullptr)->body = {body.begin(), body.end()};
    } else if (!absl::StartsWith(line, "return {")) {
      DieOf("requires a module that has more than functions", line);
    }
  }
  return functions;
}

class Linker {
 public:
  explicit Linker(const ModuleSources& sources) : sources_(sources) {}

  std::string Link(absl::string_view script) {
    std::string text;
    Scope scope;
    size_t statement = 0;  // where the latest top-level statement begins
    size_t linked_at = 0;  // in front of the first one that needs it, so a fast path goes without
    for (const absl::string_view line : CodeLines(script)) {
      const absl::string_view word = line.substr(0, line.find(' '));
      if (word == "local" || word == "if" || word == "for" || word == "return") {
        statement = text.size();
      }
      if (linked_.empty()) linked_at = statement;
      const auto required = ParseRequire(line);
      if (!required.has_value()) {
        absl::StrAppend(&text, Resolved(line, scope), "\n");
      } else if (required->second.function.empty()) {
        scope.insert(*required);
      } else {
        const Function& copy = Find(required->second);
        absl::StrAppend(&text, "local function ", required->first, "(",
                        absl::StrJoin(copy.parameters, ", "), ")\n",
                        Resolved(copy.body, copy.scope), "\nend\n");
      }
    }
    return linked_.empty() ? text : text.insert(linked_at, LinkedFunction());
  }

 private:
  const Function& Find(const Reference& reference) {
    const auto source = sources_.find(reference.module);
    if (source == sources_.end()) DieOf("requires an unknown module", reference.module);
    const auto [module, is_new] = modules_.try_emplace(reference.module);
    if (is_new) module->second = ParseModule(reference.module, source->second);
    const auto function = module->second.find(reference.function);
    if (function == module->second.end()) {
      DieOf("uses an unknown function", absl::StrCat(reference.module, ".", reference.function));
    }
    return function->second;
  }

  size_t NumberOf(const Reference& reference) {
    const Function* const function = &Find(reference);
    const auto number = static_cast<size_t>(std::ranges::find(linked_, function) - linked_.begin());
    if (number == linked_.size()) linked_.push_back(function);
    return number;
  }

  // Returns `code` with calls of linked_ in place of those of the functions in `scope`.
  std::string Resolved(absl::string_view code, const Scope& scope) {
    std::string text;
    while (!code.empty()) {
      const absl::string_view piece = code.substr(0, PieceLength(code));
      code.remove_prefix(piece.size());
      const bool is_field = (text.ends_with('.') && !text.ends_with("..")) || text.ends_with(':') ||
                            absl::StartsWith(code, " = ");
      if (piece == "require" && !is_field)
        DieOf("has a misplaced require", code.substr(0, code.find('\n')));
      const auto known = is_field ? scope.end() : scope.find(piece);
      if (known == scope.end()) {
        text.append(piece.data(), piece.size());
        continue;
      }
      Reference reference = known->second;
      if (absl::ConsumePrefix(&code, ".")) reference.function = ConsumeName(code);
      if (absl::ConsumePrefix(&code, "(")) {
        absl::StrAppend(&text, "linked_(", NumberOf(reference),
                        absl::StartsWith(code, ")") ? "" : ", ");
      } else if (text.ends_with("pcall(")) {
        absl::StrAppend(&text, "linked_, ", NumberOf(reference));
      } else {
        DieOf("uses a module or its function as a value", piece);
      }
    }
    return text;
  }

  static std::string Arguments(size_t count) {
    std::string names = "a0_";
    for (size_t i = 1; i < count; ++i) absl::StrAppend(&names, ", a", i, "_");
    return names;
  }

  // A binary search for the branch of `number_`, among those from `first` on.
  static std::string Search(absl::Span<const std::string> branches, size_t first) {
    if (branches.size() == 1) return branches[0];
    const size_t half = branches.size() / 2;
    return absl::StrCat("if number_ < ", first + half, " then\n",
                        Search(branches.first(half), first), "\nelse\n",
                        Search(branches.subspan(half), first + half), "\nend");
  }

  std::string LinkedFunction() {
    std::vector<std::string> branches;
    size_t most = 0;
    while (branches.size() < linked_.size()) {  // which grows meanwhile
      const Function& function = *linked_[branches.size()];
      const size_t count = function.parameters.size();
      most = std::max(most, count);
      const std::string locals = absl::StrCat("local ", absl::StrJoin(function.parameters, ", "),
                                              " = ", Arguments(count), ";\n");
      branches.push_back((count > 0 ? locals : "") + Resolved(function.body, function.scope));
    }
    return absl::StrCat("local function linked_(number_, ", Arguments(most), ")\n",
                        Search(branches, 0), "\nend\n");
  }

  const ModuleSources& sources_;
  std::map<absl::string_view, Module> modules_;
  std::vector<const Function*> linked_;  // by number
};

}  // namespace

std::string Link(absl::string_view script, const ModuleSources& modules) {
  return Linker(modules).Link(script);
}

void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out) {
  for (const absl::string_view line : CodeLines(source)) {
    absl::StrAppend(out, FilledIn(absl::StripLeadingAsciiWhitespace(line), words), "\n");
  }
}

}  // namespace holdfast::redis
