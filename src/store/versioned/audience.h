// SPDX-License-Identifier: Apache-2.0
//
// Tracks the audience: which keys the daemons watch. With it, a write carries watch events only if
// some daemon wants them. It is for etcd and ZooKeeper, which cannot select events by themselves.
// Each listener, a daemon that has watches, stores them in the service, and all daemons keep a copy
// in this class.
#pragma once

#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/store_types.h"

namespace holdfast::versioned {

// "NAMESPACE:PREFIX" for each watch, separated by newlines. A long one is truncated, and then
// covers more keys. The empty text, which daemons up to 0.2.0 store, covers all keys.
std::string EncodeWatches(const std::vector<WatchOp>& watches);

class Audience {
 public:
  // `watches` is a result of EncodeWatches(), and replaces the listener's earlier ones.
  void Set(const std::string& listener, const std::string& watches);
  void Remove(const std::string& listener);
  // Removes all other listeners.
  void Retain(const std::vector<std::string>& listeners);

  bool Has(const std::string& listener) const { return listeners_.contains(listener); }
  bool empty() const { return listeners_.empty(); }
  // Its cost does not depend on the number of watches.
  bool Covers(const KeyName& name) const;

 private:
  absl::flat_hash_map<std::string, std::vector<std::string>> listeners_;
  absl::flat_hash_map<std::string, size_t> prefixes_;  // and how many watches have each
};

}  // namespace holdfast::versioned
