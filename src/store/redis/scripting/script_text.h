// SPDX-License-Identifier: Apache-2.0
//
// Makes the text that a server loads out of a script's source. Redis has no `require`, so the
// modules are linked in. Words in capitals are replaced, so that a name costs nothing there.
#pragma once

#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace holdfast::redis {

// The source of each script and module, by its file's name without folder and extension.
using ModuleSources = absl::flat_hash_map<absl::string_view, absl::string_view>;

// Returns the text of each of the named scripts, with the functions of modules that it can reach.
//
// Redis keeps nothing between calls, and building a closure for each function would be a large part
// of a call's cost. So all become numbered branches of a single function, and `f(x)` becomes
// `linked_(N, x)`. For that, sources keep to these rules. Breaking one ends the program, with the
// file, line and cause on standard error.
//  * A module's top level has only `local m = require('name')`, `local function f()`, and at the
//    end `return {f = f}` or `return function()`.
//  * Its functions take a fixed number of arguments. They are only called, directly or by pcall().
//  * A script requires modules in the same way. Its line `local f = require('name').g` becomes a
//    copy of that function, which is cheaper if every call uses it.
//  * No top-level local of a script has the name of a global that its linked functions use.
//  * Names that end in _ are the linker's, and names in capitals are constants.
//  * There is no getfenv() or setfenv(), and nothing that ParseLua() in lua_chunk.h refuses.
std::vector<std::string> Link(absl::Span<const absl::string_view> scripts,
                              const ModuleSources& sources);

// A word in capitals, and the Lua text that stands for it.
using WordTexts = absl::flat_hash_map<std::string, std::string>;

// Appends `source`, a result of Link(), a line each. What is between quotes stays as it is. Words
// are whole: two or more of A-Z, 0-9 and _, that begin with a letter. One that is neither in
// `words` nor KEYS or ARGV ends the program: it would be nil to Lua, and no error.
void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out);

}  // namespace holdfast::redis
