// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/linker/lua_chunk.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <initializer_list>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

bool StartsName(absl::string_view text) {
  return !text.empty() && (absl::ascii_isalpha(text[0]) || text[0] == '_');
}

bool StartsString(absl::string_view text) {
  return !text.empty() && (text[0] == '\'' || text[0] == '"');
}

bool StartsNumber(absl::string_view text) {
  const size_t digit = absl::StartsWith(text, ".") ? 1 : 0;
  return digit < text.size() && absl::ascii_isdigit(text[digit]);
}

bool StartsLongBracket(absl::string_view text) {
  return absl::StartsWith(text, "[[") || absl::StartsWith(text, "[=");
}

// The length of the token that `line` begins with. It exceeds the line if a string does not end.
size_t TokenLength(absl::string_view line) {
  const auto at = [line](size_t i) { return i < line.size() ? line[i] : '\0'; };
  size_t n = 1;
  if (StartsString(line)) {
    while (n < line.size() && line[n] != line[0]) n += line[n] == '\\' ? 2 : 1;
    return n + 1;
  }
  if (StartsNumber(line)) {
    while (absl::ascii_isdigit(at(n)) || at(n) == '.') ++n;
    if (absl::ascii_tolower(at(n)) == 'e' && (at(n + 1) == '-' || at(n + 1) == '+')) n += 2;
  } else if (!StartsName(line)) {
    if (line[0] == '.' && at(1) == '.') return at(2) == '.' ? 3 : 2;
    return at(1) == '=' && absl::StrContains("=~<>", line[0]) ? 2 : 1;
  }
  while (absl::ascii_isalnum(at(n)) || at(n) == '_') ++n;
  return n;
}

void AddTokens(absl::string_view line, int number, LuaChunk* chunk) {
  while (true) {
    const absl::string_view rest = absl::StripLeadingAsciiWhitespace(line);
    const bool is_comment = absl::StartsWith(rest, "--");
    const bool is_long = StartsLongBracket(rest.substr(is_comment ? 2 : 0));
    if (rest.empty() || (is_comment && !is_long)) return;
    const size_t length = TokenLength(rest);
    const absl::string_view space = line.substr(0, line.size() - rest.size());
    chunk->tokens.push_back({rest.substr(0, length), space, number});
    const size_t token = chunk->tokens.size() - 1;
    if (is_long) chunk->Refuse(token, "long strings and block comments are not supported");
    if (length > rest.size()) chunk->Refuse(token, "a string must end on its first line");
    line = rest.substr(length);
  }
}

// Follows the grammar, and keeps track of the local variables that are in scope.
class NameResolver {
 public:
  explicit NameResolver(LuaChunk* chunk) : chunk_(*chunk) {}

  void Run() {
    while (!Next().empty()) {
      const size_t begin = at_;
      Statement();
      chunk_.statements.push_back({begin, at_});
    }
    for (const auto& [name, token] : scope_) chunk_.locals.push_back(token);
  }

 private:
  absl::string_view Next() const { return chunk_.tokens[at_].text; }
  bool NextIs(std::initializer_list<absl::string_view> texts) const {
    return std::ranges::find(texts, Next()) != texts.end();
  }
  bool AtEndOfBlock() const { return NextIs({"end", "else", "elseif", "until", ""}); }

  bool Accept(std::initializer_list<absl::string_view> texts) {
    const bool found = NextIs(texts);
    if (found) ++at_;
    return found;
  }
  void Expect(absl::string_view text) {
    if (!Accept({text})) chunk_.Refuse(at_, absl::StrCat("expected '", text, "'"));
  }
  size_t Name() {
    if (!StartsName(Next())) chunk_.Refuse(at_, "expected a name");
    return at_++;
  }
  std::vector<size_t> Names() {
    std::vector<size_t> names = {Name()};
    while (Accept({","})) names.push_back(Name());
    return names;
  }

  void Declare(const std::vector<size_t>& names) {
    for (const size_t name : names) {
      LuaToken& token = chunk_.tokens[name];
      token.declaration = name;
      scope_.emplace_back(token.text == "..." ? "arg" : token.text, name);  // as in Lua 5.1
    }
  }

  void Variable() {
    LuaToken& token = chunk_.tokens[Name()];
    const auto local = std::find_if(scope_.rbegin(), scope_.rend(),
                                    [&](const auto& entry) { return entry.first == token.text; });
    token.declaration = local == scope_.rend() ? LuaToken::kGlobal : local->second;
  }

  // The condition after `until` belongs to the block's scope.
  void Block(const std::vector<size_t>& names = {}) {
    const size_t outer = scope_.size();
    Declare(names);
    while (!AtEndOfBlock()) Statement();
    if (Accept({"until"})) Expression();
    scope_.resize(outer);
  }

  void DoBlock(const std::vector<size_t>& names = {}) {
    Expect("do");
    Block(names);
    Expect("end");
  }

  void FunctionBody() {
    std::vector<size_t> parameters;
    Expect("(");
    while (!Accept({")"})) {
      parameters.push_back(Next() == "..." ? at_++ : Name());
      Accept({","});
    }
    Block(parameters);
    Expect("end");
  }

  void Local() {
    if (Accept({"function"})) {
      Declare({Name()});
      return FunctionBody();
    }
    const std::vector<size_t> names = Names();
    if (Accept({"="})) Expressions();
    Declare(names);
  }

  void Statement() {
    if (Accept({"local"})) {
      Local();
    } else if (Accept({"if"})) {
      do {
        Expression();
        Expect("then");
        Block();
      } while (Accept({"elseif"}));
      if (Accept({"else"})) Block();
      Expect("end");
    } else if (Accept({"for"})) {
      const std::vector<size_t> names = Names();
      if (!Accept({"="})) Expect("in");
      Expressions();
      DoBlock(names);
    } else if (Accept({"while"})) {
      Expression();
      DoBlock();
    } else if (Next() == "do") {
      DoBlock();
    } else if (Accept({"repeat"})) {
      Block();
    } else if (Accept({"return"})) {
      if (!AtEndOfBlock() && Next() != ";") Expressions();
    } else if (Next() == "function") {
      chunk_.Refuse(at_, "a named function must be local");
    } else if (!Accept({"break"})) {  // a call or an assignment
      Expressions();
      if (Accept({"="})) Expressions();
    }
    Accept({";"});
  }

  void Expressions() {
    Expression();
    while (Accept({","})) Expression();
  }

  // Precedence has no bearing on names.
  void Expression() {
    do {
      while (NextIs({"not", "-", "#"})) ++at_;
      Operand();
    } while (Accept(
        {"and", "or", "..", "==", "~=", "<", "<=", ">", ">=", "+", "-", "*", "/", "%", "^"}));
  }

  void Operand() {
    if (StartsString(Next()) || StartsNumber(Next()) || NextIs({"nil", "true", "false", "..."})) {
      ++at_;
    } else if (Accept({"function"})) {
      FunctionBody();
    } else if (Accept({"{"})) {
      Fields();
    } else {
      if (Next() != "(") Variable();
      Suffixes();
    }
  }

  // Fields, indexes and arguments. An expression in parentheses reads like the last.
  void Suffixes() {
    while (true) {
      if (Accept({".", ":"})) {
        Name();
      } else if (Accept({"["})) {
        Expression();
        Expect("]");
      } else if (Accept({"("})) {
        if (Next() != ")") Expressions();
        Expect(")");
      } else if (Accept({"{"})) {
        Fields();
      } else if (StartsString(Next())) {
        ++at_;
      } else {
        return;
      }
    }
  }

  void Fields() {
    while (!Accept({"}"})) {
      if (Accept({"["})) {
        Expression();
        Expect("]");
        Expect("=");
      } else if (StartsName(Next()) && chunk_.tokens[at_ + 1].text == "=") {
        at_ += 2;
      }
      Expression();
      Accept({",", ";"});
    }
  }

  LuaChunk& chunk_;
  size_t at_ = 0;
  std::vector<std::pair<absl::string_view, size_t>> scope_;  // names and their declarations
};

}  // namespace

void LuaChunk::Refuse(size_t token, absl::string_view cause) const {
  std::fputs(absl::StrCat(name, ".lua:", tokens[token].line, ": ", cause, "\n").c_str(), stderr);
  std::_Exit(EXIT_FAILURE);
}

LuaChunk ParseLua(absl::string_view name, absl::string_view source) {
  LuaChunk chunk;
  chunk.name = name;
  int line = 1;
  while (!source.empty()) {
    const size_t length = std::min(source.find_first_of("\r\n"), source.size());
    AddTokens(source.substr(0, length), line, &chunk);
    source.remove_prefix(length);
    if (source.empty()) break;
    source.remove_prefix(absl::StartsWith(source, "\r\n") ? 2 : 1);
    ++line;
  }
  chunk.tokens.push_back({"", "", line});
  NameResolver(&chunk).Run();
  return chunk;
}

}  // namespace holdfast::redis
