// SPDX-License-Identifier: Apache-2.0
//
// The hash slots of Redis Cluster: which one a key is in, and a tag for each, so that something can
// be put there.
// https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#key-distribution-model
#pragma once

#include <cstddef>
#include <string>

#include "absl/strings/string_view.h"

namespace holdfast::redis {

inline constexpr int kHashSlots = 16384;
inline constexpr int kNoSlot = -1;

// Of what stands between the first '{' and the next '}', where that is something; else of all.
int SlotOf(absl::string_view key);

// "{abc}": in front of anything, it puts that into the slot. All are equally long.
inline constexpr size_t kTagBytes = 5;
const std::string& TagOf(int slot);

}  // namespace holdfast::redis
