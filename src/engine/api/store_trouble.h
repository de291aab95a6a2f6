// SPDX-License-Identifier: Apache-2.0
//
// What a caller is told of a store that failed: its reason, in words that end with what became of
// the command.
#pragma once

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "src/base/store_types.h"

namespace holdfast::engine {

// Of an acquire, or of a question.
absl::Status StatusOf(const StoreFailure& failure);

// With other words for what becomes of it.
absl::Status StatusOf(const StoreFailure& failure, absl::string_view outcome);

}  // namespace holdfast::engine
