// SPDX-License-Identifier: Apache-2.0
//
// Which keys several hold, as the last answers said, to guess what a request costs the server: a
// key that one has costs little, one that many hold a multiple of that. Knows a bounded number of
// keys; what it does not know is taken for cheap, so only the first call about a key may be a long
// one.
#pragma once

#include <cstddef>

#include "absl/container/flat_hash_map.h"
#include "src/base/store_types.h"

namespace holdfast::redis {

class CrowdMemory {
 public:
  // The cost of a request of apply.lua, as a multiple of one that takes the fast path.
  size_t WorkOf(const StoreRequest& request, const KeyName& name, bool watched = false) const;

  // `answer` is that of an acquire of the key.
  void Learn(const KeyName& name, const decltype(StoreReply::result)& answer);

  size_t size() const { return keys_.size(); }

 private:
  enum class Crowd { kSome, kMany };
  void Note(const KeyName& name, Crowd crowd);

  absl::flat_hash_map<KeyName, Crowd> keys_;
};

}  // namespace holdfast::redis
