// SPDX-License-Identifier: Apache-2.0
//
// Makes the text that a server loads out of a script's source. Redis has no `require`, so the
// modules are linked in. Words in capitals are replaced, so that a name costs nothing there.
#pragma once

#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"

namespace holdfast::redis {

// The source of each module, by its file's name without folder and extension.
using ModuleSources = absl::flat_hash_map<absl::string_view, absl::string_view>;

// Returns `script` with the modules that it needs. A module ends with its only `return` at the
// start of a line. An unknown module or function ends the program.
//  * require('name') works as in Lua: the module runs on first use, once in each call.
//  * The line `local f = require('name').g` of `script` becomes a copy of the module's
//    `local function g`, which saves running the module. That function may use nothing else of it.
std::string Link(absl::string_view script, const ModuleSources& modules);

// A word in capitals, and the Lua text that stands for it.
using WordTexts = absl::flat_hash_map<std::string, std::string>;

// Appends `source`, a line each. What is between quotes stays as it is. Words are whole: two or
// more of A-Z, 0-9 and _, that begin with a letter. One that is neither in `words` nor KEYS or ARGV
// ends the program: it would be nil to Lua, and no error.
void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out);

}  // namespace holdfast::redis
