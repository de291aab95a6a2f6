// SPDX-License-Identifier: Apache-2.0
//
// Makes the text that a server loads out of a script's source: without comments and indentation,
// and with its words in capitals replaced, so that a name costs nothing there.
#pragma once

#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"

namespace holdfast::redis {

// A word in capitals, and the Lua text that stands for it.
using WordTexts = absl::flat_hash_map<std::string, std::string>;

// Appends `source`, a line each. What is between quotes stays as it is. Words are whole: two or
// more of A-Z, 0-9 and _, that begin with a letter. One that is neither in `words` nor KEYS or ARGV
// ends the program: it would be nil to Lua, and no error.
void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out);

}  // namespace holdfast::redis
