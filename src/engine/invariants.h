// SPDX-License-Identifier: Apache-2.0
//
// The invariants of the engine's records. They hold between any two inputs, and the unit tests and
// the simulator check them after each.
#pragma once

#include <optional>
#include <string>

#include "src/engine/parts.h"

namespace holdfast::engine {

// Describes the first broken invariant, if there is one.
std::optional<std::string> FindInconsistency(const Parts& parts);

}  // namespace holdfast::engine
