// SPDX-License-Identifier: Apache-2.0
//
// The hash slots of Redis Cluster: the slot of a key, and for each slot a hash tag that puts a key
// there.
// https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#key-distribution-model
#pragma once

#include <cstddef>
#include <string>

#include "absl/strings/string_view.h"

namespace holdfast::redis {

inline constexpr int kHashSlots = 16384;
inline constexpr int kNoSlot = -1;

// Hashes the text between the first '{' and the next '}' if it is not empty, and else the whole
// key.
int SlotOf(absl::string_view key);

// A tag such as "{abc}", which puts a key into the slot if it is the key's first. All tags are
// equally long.
inline constexpr size_t kTagBytes = 5;
const std::string& TagOf(int slot);

}  // namespace holdfast::redis
