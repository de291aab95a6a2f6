// SPDX-License-Identifier: Apache-2.0
//
// Estimates what a request costs the server, so that the batcher (requests/batcher.h) can keep
// script calls short. A key with many holders, a crowd, costs several times as much as a key with
// one. So this class remembers which keys had several holders in recent responses. The number of
// keys is bounded. An unknown key counts as cheap, so only the first call for a key can be a long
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

  // `answer` is the result of an acquire of the key.
  void Learn(const KeyName& name, const decltype(StoreReply::result)& answer);

  size_t size() const { return keys_.size(); }

 private:
  enum class Crowd { kSome, kMany };
  void Note(const KeyName& name, Crowd crowd);

  absl::flat_hash_map<KeyName, Crowd> keys_;
};

}  // namespace holdfast::redis
