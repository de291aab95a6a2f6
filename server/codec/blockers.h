// SPDX-License-Identifier: Apache-2.0
//
// Why a key cannot be acquired, and until when. Every view of a key shows this result and has no
// rule of its own: inspect, ls, top, doctor, the console and the CLI's busy message.
#pragma once

#include <vector>

#include "holdfast/v1/lock.pb.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// Empty if a new owner can acquire the key now.
std::vector<v1::Blocker> BlockersOf(const engine::InspectAnswer& key);

}  // namespace holdfast::server
