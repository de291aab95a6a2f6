// SPDX-License-Identifier: Apache-2.0
//
// Stores the cluster's Layout (layout.h) in Redis, so that a daemon that starts later learns of
// earlier slot moves and data losses. Copies are kept in a few fixed slots, so that one survives
// the loss of a shard. They count for the longest lease plus 20 s, and so outlast every lease
// that their writer can have granted. They have no expiry, so no volatile policy evicts them.
//
// Everything happens on the loop's thread.
#pragma once

#include <functional>
#include <string>

#include "src/store/redis/cluster/layout.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {

class LayoutRecord {
 public:
  // Null if the slot's node is down.
  using ConnectionFor = std::function<Connection*(int slot)>;

  LayoutRecord(const std::string& prefix, ConnectionFor connection_for, const Clock& clock)
      : keys_(prefix), connection_for_(std::move(connection_for)), clock_(clock) {}

  // Calls `on_layout` for each copy that can be read, and then `done`, maybe from within this call.
  void Read(const std::function<void(const Layout&)>& on_layout, std::function<void()> done);
  // Does nothing within 1 s of the last write, or within 10 s if the layout is the same.
  void Write(Layout layout, absl::Duration max_lease);

 private:
  const KeyLayout keys_;
  const ConnectionFor connection_for_;
  const Clock& clock_;
  Layout written_;
  BootTime written_at_;
};

}  // namespace holdfast::redis
