// SPDX-License-Identifier: Apache-2.0
//
// Parses a Lua 5.1 file as far as the script linker (linker.h) needs it: its tokens, its top-level
// statements, and which declaration each variable refers to.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::redis {

struct LuaToken {
  static constexpr size_t kGlobal = SIZE_MAX;
  static constexpr size_t kNoVariable = SIZE_MAX - 1;

  absl::string_view text;
  // The spaces that precede it in its line.
  absl::string_view space;
  int line = 0;
  // Of a local variable, the index of the token that declares it.
  size_t declaration = kNoVariable;
};

// The tokens from `begin` up to but not including `end`.
struct LuaRange {
  size_t begin = 0;
  size_t end = 0;
};

struct LuaChunk {
  absl::string_view name;        // of the file, without folder and extension
  std::vector<LuaToken> tokens;  // the last one is empty
  std::vector<LuaRange> statements;
  std::vector<size_t> locals;  // the tokens that declare those of the top level

  // Prints "NAME.lua:LINE: CAUSE" and ends the program.
  [[noreturn]] void Refuse(size_t token, absl::string_view cause) const;
};

// The result points into both arguments. Refuses long brackets, strings of several lines, and
// `function name()` without `local`. It does not find every syntax error.
LuaChunk ParseLua(absl::string_view name, absl::string_view source);

}  // namespace holdfast::redis
