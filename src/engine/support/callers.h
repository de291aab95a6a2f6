// SPDX-License-Identifier: Apache-2.0
//
// Who hears an answer: the first copy of a command, and retries of it that came meanwhile.
#pragma once

#include "absl/container/inlined_vector.h"
#include "src/base/clock.h"
#include "src/engine/api/commands.h"

namespace holdfast::engine {

struct Caller {
  ReplyTo to;
  BootTime received;
};
using Callers = absl::InlinedVector<Caller, 1>;

using Answer = decltype(Reply::result);

// The answers to the acquires of an AcquireAll go here: the engine itself is their caller. No
// channel of the server's has this number.
inline constexpr uint64_t kSetChannel = ~uint64_t{0};
inline constexpr bool IsTheEngine(uint64_t channel) { return channel == kSetChannel; }

}  // namespace holdfast::engine
