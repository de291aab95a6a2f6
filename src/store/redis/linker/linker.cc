// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/linker/linker.h"

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/types/span.h"
#include "src/store/redis/linker/lua_chunk.h"

namespace holdfast::redis {
namespace {

bool IsWord(absl::string_view name) {
  return name.size() > 1 && absl::ascii_isupper(name[0]) &&
         std::none_of(name.begin(), name.end(), absl::ascii_islower) && name != "KEYS" &&
         name != "ARGV";
}

bool IsQuote(char c) { return c == '\'' || c == '"'; }

struct Function;
// What a module returns, by name. A single function has the empty name.
using Exports = std::map<absl::string_view, const Function*>;

struct File {
  LuaChunk chunk;
  // The variables that linking removes, by the tokens that declare them.
  std::map<size_t, Exports> bindings;
  std::optional<Exports> exports;  // unset while it is being loaded

  absl::string_view Text(size_t token) const { return chunk.tokens[token].text; }
  bool IsGlobal(size_t token, absl::string_view name) const {
    return Text(token) == name && chunk.tokens[token].declaration == LuaToken::kGlobal;
  }
  // Whether the tokens from `at` on begin like `pattern`, in which "" stands for any.
  bool Matches(size_t at, std::initializer_list<absl::string_view> pattern) const {
    return at + pattern.size() < chunk.tokens.size() &&
           std::ranges::all_of(
               pattern, [&](absl::string_view text) { return Text(at++) == text || text.empty(); });
  }
};

struct Function {
  const File* file = nullptr;
  std::string origin;  // for readers of the result
  std::vector<absl::string_view> parameters;
  LuaRange body;
};

// Refuses the names whose meaning linking or filling in would change.
void CheckNames(const LuaChunk& chunk, const ConstantNames& constants) {
  for (size_t i = 0; i < chunk.tokens.size(); ++i) {
    const absl::string_view name = chunk.tokens[i].text;
    const bool is_global = chunk.tokens[i].declaration == LuaToken::kGlobal;
    if (IsWord(name) && !is_global) {
      chunk.Refuse(i, absl::StrCat("names in capitals are reserved for constants: ", name));
    }
    if (IsWord(name) && !constants.contains(name)) {
      chunk.Refuse(i, absl::StrCat("undefined constant: ", name));
    }
    if (name.size() > 1 && name.back() == '_') {
      chunk.Refuse(i, absl::StrCat("names that end in _ are reserved for the linker: ", name));
    }
    if (is_global && (name == "getfenv" || name == "setfenv")) {
      chunk.Refuse(i, absl::StrCat("linked functions share one environment: ", name));
    }
  }
}

// Reads the variable at token `*at`, which is one of the bindings, and the `.name` that may follow.
const Function& ConsumeFunction(const File& file, size_t* at) {
  const size_t variable = (*at)++;
  absl::string_view field;
  if (file.Text(*at) == ".") {
    field = file.Text(*at + 1);
    *at += 2;
  }
  const auto binding = file.bindings.find(file.chunk.tokens[variable].declaration);
  if (binding == file.bindings.end() || !binding->second.contains(field)) {
    file.chunk.Refuse(variable, absl::StrCat("not a function that can be linked: ",
                                             file.Text(variable), field.empty() ? "" : ".", field));
  }
  return *binding->second.at(field);
}

// Parses each module once.
class ModuleLoader {
 public:
  ModuleLoader(const ModuleSources& sources, const ConstantNames& constants)
      : sources_(sources), constants_(constants) {}

  File Parse(absl::string_view name) const {
    File file = {ParseLua(name, sources_.at(name)), {}, std::nullopt};
    CheckNames(file.chunk, constants_);
    return file;
  }

  // If the statement is `local name = require('module')`, which `.function` may follow, returns
  // what the name stands for.
  std::optional<Exports> Required(const File& file, LuaRange statement) {
    const size_t at = statement.begin;
    const size_t size = statement.end - at;
    const bool has_field = size == 9 && file.Text(at + 7) == ".";
    if ((size != 7 && !has_field) || !file.Matches(at, {"local", "", "=", "", "(", "", ")"}) ||
        !file.IsGlobal(at + 3, "require") || !IsQuote(file.Text(at + 5)[0])) {
      return std::nullopt;
    }
    const absl::string_view name = file.Text(at + 5).substr(1, file.Text(at + 5).size() - 2);
    if (!sources_.contains(name)) file.chunk.Refuse(at, absl::StrCat("unknown module: ", name));
    const std::optional<Exports>& exports = Load(name).exports;
    if (!exports.has_value()) file.chunk.Refuse(at, absl::StrCat("circular require: ", name));
    if (!has_field) return exports;
    const auto function = exports->find(file.Text(at + 8));
    if (function == exports->end()) {
      file.chunk.Refuse(at, absl::StrCat(name, " does not export ", file.Text(at + 8)));
    }
    return Exports{{"", function->second}};
  }

 private:
  const File& Load(absl::string_view name) {
    if (const auto known = modules_.find(name); known != modules_.end()) return known->second;
    File& file = modules_.emplace(name, Parse(name)).first->second;
    Exports exports;
    for (const auto [at, end] : file.chunk.statements) {
      if (auto required = Required(file, {at, end})) {
        file.bindings[at + 1] = *std::move(required);
      } else if (file.Matches(at, {"local", "function"}) && file.Text(end - 1) == "end") {
        file.bindings[at + 2] = {{"", AddFunction(file, {at + 4, end - 1})}};
      } else if (file.Matches(at, {"return", "function"}) && IsOneFunction(file, {at + 1, end})) {
        exports[""] = AddFunction(file, {at + 3, end - 1});
      } else if (file.Matches(at, {"return", "{"})) {
        exports = ExportTable(file, {at + 2, end - 1});
      } else {
        file.chunk.Refuse(at, "a module may only require modules, and define and return functions");
      }
    }
    file.exports = std::move(exports);
    return file;
  }

  // Whether the `end` of the function that `range` begins with is its last token.
  static bool IsOneFunction(const File& file, LuaRange range) {
    int depth = 0;
    for (size_t at = range.begin; at < range.end; ++at) {
      const absl::string_view text = file.Text(at);
      if (text == "function" || text == "do" || text == "if") ++depth;
      if (text == "end" && --depth == 0) return at + 1 == range.end;
    }
    return false;
  }

  // `range` has what is between the opening parenthesis and `end`.
  const Function* AddFunction(const File& file, LuaRange range) {
    Function& function = functions_.emplace_back();
    size_t at = range.begin;
    for (; file.Text(at) != ")"; ++at) {
      if (file.Text(at) == "...") file.chunk.Refuse(at, "a module's function cannot take ...");
      if (file.Text(at) != ",") function.parameters.push_back(file.Text(at));
    }
    function.file = &file;
    const LuaToken& name = file.chunk.tokens[range.begin - 2];
    function.origin = absl::StrCat(name.text, "() of ", file.chunk.name, ".lua:", name.line);
    function.body = {at + 1, range.end};
    return &function;
  }

  static Exports ExportTable(const File& file, LuaRange fields) {
    Exports exports;
    for (size_t at = fields.begin; at < fields.end;) {
      if (!file.Matches(at, {"", "="})) file.chunk.Refuse(at, "an export must be name = function");
      const absl::string_view name = file.Text(at);
      at += 2;
      exports[name] = &ConsumeFunction(file, &at);
      if (file.Text(at) == ",") ++at;
    }
    return exports;
  }

  const ModuleSources& sources_;
  const ConstantNames& constants_;
  std::map<absl::string_view, File> modules_;
  std::deque<Function> functions_;
};

// Links one script.
class Linker {
 public:
  Linker(absl::string_view script, ModuleLoader* loader)
      : loader_(*loader), script_(loader->Parse(script)) {}

  std::string Link() {
    std::string text;
    size_t linked_at = 0;  // in front of the first statement that needs it, so a fast path has none
    for (const LuaRange statement : script_.chunk.statements) {
      if (linked_.empty()) linked_at = text.size();
      auto required = loader_.Required(script_, statement);
      if (!required.has_value()) {
        absl::StrAppend(&text, Resolved(script_, statement), "\n");
      } else if (script_.Text(statement.end - 1) == ")") {
        script_.bindings[statement.begin + 1] = *std::move(required);
      } else {
        const Function& copy = *required->at("");
        absl::StrAppend(&text, "local function ", script_.Text(statement.begin + 1), "(",
                        absl::StrJoin(copy.parameters, ", "), ")\n  ",
                        Resolved(*copy.file, copy.body), "\nend\n");
      }
    }
    if (!linked_.empty()) text.insert(linked_at, LinkedFunction());
    CheckGlobals();
    return text;
  }

 private:
  // The modules' code ends up in the scope of the script's top-level variables.
  void CheckGlobals() const {
    for (const size_t local : script_.chunk.locals) {
      const auto user = globals_.find(script_.Text(local));
      if (user == globals_.end() || script_.bindings.contains(local)) continue;
      script_.chunk.Refuse(local, absl::StrCat("the local ", user->first, " hides a global that ",
                                               user->second, ".lua uses"));
    }
  }

  size_t NumberOf(const Function& function) {
    const auto number =
        static_cast<size_t>(std::ranges::find(linked_, &function) - linked_.begin());
    if (number == linked_.size()) linked_.push_back(&function);
    return number;
  }

  // Returns the code in `range`, with calls of linked_ in place of those of the file's bindings.
  std::string Resolved(const File& file, LuaRange range) {
    std::string text;
    for (size_t at = range.begin; at < range.end;) {
      const LuaToken& token = file.chunk.tokens[at];
      if (file.IsGlobal(at, "require")) {
        file.chunk.Refuse(at, "require must be a top-level `local name = require('module')`");
      }
      if (token.declaration == LuaToken::kGlobal && &file != &script_) {
        globals_.try_emplace(token.text, file.chunk.name);
      }
      if (at > range.begin) {
        absl::StrAppend(&text, token.line > file.chunk.tokens[at - 1].line ? "\n" : "",
                        token.space);
      }
      if (file.bindings.contains(token.declaration)) {
        text += ConsumeCall(file, &at);
      } else {
        absl::StrAppend(&text, file.Text(at++));
      }
    }
    return text;
  }

  // Reads `f(`, or the `f` of `pcall(f, ...)`, and returns what replaces it.
  std::string ConsumeCall(const File& file, size_t* at) {
    const size_t variable = *at;
    const size_t number = NumberOf(ConsumeFunction(file, at));
    const absl::string_view next = file.Text(*at);
    if (next == "(") return absl::StrCat("linked_(", number, file.Text(++*at) == ")" ? "" : ", ");
    const bool in_pcall = file.IsGlobal(variable - 2, "pcall") && file.Text(variable - 1) == "(";
    if (in_pcall && (next == "," || next == ")")) return absl::StrCat("linked_, ", number);
    file.chunk.Refuse(variable, absl::StrCat("a linked function can only be called, as in f(x) or "
                                             "pcall(f, x): ",
                                             file.Text(variable)));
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
                                              " = ", Arguments(count), ";\n  ");
      branches.push_back(absl::StrCat("\n-- linked_(", branches.size(), ") is ", function.origin,
                                      "\n  ", count > 0 ? locals : "",
                                      Resolved(*function.file, function.body)));
    }
    return absl::StrCat("local function linked_(number_, ", Arguments(most), ")\n",
                        Search(branches, 0), "\nend\n");
  }

  ModuleLoader& loader_;
  File script_;
  std::vector<const Function*> linked_;  // by number
  // The globals that the linked code uses, each with a module that does.
  std::map<absl::string_view, absl::string_view> globals_;
};

}  // namespace

std::string Link(absl::string_view script, const ModuleSources& sources,
                 const ConstantNames& constants) {
  ModuleLoader loader(sources, constants);
  return Linker(script, &loader).Link();
}

}  // namespace holdfast::redis
