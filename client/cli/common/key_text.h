// SPDX-License-Identifier: Apache-2.0
//
// A key's state for people and as JSON. Why a key cannot be acquired, and until when, is the
// daemon's finding (KeyState.blockers); nothing here works that out again.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "holdfast/v1/lock.pb.h"

namespace holdfast::cli {

nlohmann::json ToJson(const v1::KeyState& state);
nlohmann::json ToJson(const v1::Holder& holder);

// A line for the key, and one for each of its holders, blockers and waiters.
std::string Describe(const v1::KeyState& state);
// "held by 1a2b (backup, pid 7) for 3s, expires in 27s".
std::string Describe(const v1::Holder& holder);
// What follows the key in a busy message: ": held by ...; locked for at most 3m; 2 waiting".
std::string DescribeBusy(const v1::KeyState& state);

}  // namespace holdfast::cli
