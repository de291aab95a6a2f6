// SPDX-License-Identifier: Apache-2.0
//
// Prepares a Lua script for a server: it replaces the names in capitals (words.h) with their
// values. That happens at run time, because some values depend on the server and on the options.
#pragma once

#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"

namespace holdfast::redis {

// A word in capitals, and the Lua text that stands for it.
using WordTexts = absl::flat_hash_map<std::string, std::string>;

// Appends `source` with each whole name that is in `words` replaced, except between quotes.
// Indentation, empty lines and lines of comment are left out.
void AppendFilledIn(absl::string_view source, const WordTexts& words, std::string* out);

}  // namespace holdfast::redis
