// SPDX-License-Identifier: Apache-2.0
//
// Runs the store's real scripts in Lua 5.1, with the parts of Redis 7's scripting API that they
// use. All servers share one interpreter, so each script is compiled once.
#pragma once

#include <functional>
#include <string>

#include "tests/failover/resp.h"

namespace holdfast::failover {

// Returns the script's SHA-1.
std::string LoadScript(const std::string& text);

// `call` is an EVAL or EVALSHA of the loaded script `sha`. `run` carries out its commands.
Value RunScript(const std::string& sha, const Args& call,
                const std::function<Value(const Args&)>& run);

}  // namespace holdfast::failover
