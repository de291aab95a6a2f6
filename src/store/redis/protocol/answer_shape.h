// SPDX-License-Identifier: Apache-2.0
//
// Validates a row of a Lua script's response. A row is a Redis array, and its cells are the array's
// elements (answer_words.h). The check covers the number of cells, and the type and range of each.
// An invalid row is rejected as a whole, because a missing cell must not be read as 0.
#pragma once

#include "absl/strings/string_view.h"

struct redisReply;

namespace holdfast::redis {

// Whether `row` is an array with a cell for each letter of `cells`, and each is
//   n  a whole number from 0 to 2^32 - 1
//   t  milliseconds, up to limits::kMaxToken; -1: endless or unknown
//   k  a token, or 0 for none
//   b  0 or 1
//   m  a mode
//   s  text
//   a  an array
bool HasCells(const redisReply& row, absl::string_view cells);

// Whether it is a valid fencing token: 1 to limits::kMaxToken.
bool IsToken(const redisReply& cell);

}  // namespace holdfast::redis
