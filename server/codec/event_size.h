// SPDX-License-Identifier: Apache-2.0
//
// What an event that waits to be sent costs, in bytes, and how to make it cost less. An estimate,
// a little above what it takes serialised and in memory, made without building the message.
// Threading: any thread; pure functions.
#pragma once

#include <cstddef>

#include "src/engine/api/commands.h"

namespace holdfast::server {

size_t EstimatedBytes(const engine::Event& event);

// Leaves out what only explains an answer: who holds the key, and who waits for whom. They carry
// notes of others, so a command of some bytes may be answered with many thousand.
void LeaveOutDetails(engine::Event& event);

}  // namespace holdfast::server
