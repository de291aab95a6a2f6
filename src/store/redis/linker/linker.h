// SPDX-License-Identifier: Apache-2.0
//
// Combines a Lua script and the modules that it requires into one text, because Redis has no
// `require`. It runs at build time only.
#pragma once

#include <map>
#include <set>
#include <string>

#include "absl/strings/string_view.h"

namespace holdfast::redis {

// The source of each script and module, by its file's name without folder and extension.
using ModuleSources = std::map<absl::string_view, absl::string_view>;
// The names in capitals that the daemon fills in.
using ConstantNames = std::set<absl::string_view>;

// Returns the text of the named script, with the functions of modules that it can reach.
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
//  * Names that end in _ are the linker's, and names in capitals are among `constants`.
//  * There is no getfenv() or setfenv(), and nothing that ParseLua() in lua_chunk.h refuses.
std::string Link(absl::string_view script, const ModuleSources& sources,
                 const ConstantNames& constants);

}  // namespace holdfast::redis
