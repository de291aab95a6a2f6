// SPDX-License-Identifier: Apache-2.0
//
// What an answer of the scripts has to look like: so many cells, each of a type and within its
// range. A row that is not so is refused whole, because a missing cell is no 0.
#pragma once

#include "absl/strings/string_view.h"

struct redisReply;

namespace holdfast::redis {

// Whether `row` is an array with a cell for each letter of `cells`, and each is
//   n  a whole number from 0 to 2^32 - 1
//   t  milliseconds up to what absl::Duration holds exactly; -1: endless or unknown
//   k  a token, or 0 for none
//   b  0 or 1
//   m  a mode
//   s  text
//   a  an array
bool HasCells(const redisReply& row, absl::string_view cells);

// A token that was given: 1 to limits::kMaxToken.
bool IsToken(const redisReply& cell);

}  // namespace holdfast::redis
