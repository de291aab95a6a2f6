// SPDX-License-Identifier: Apache-2.0
//
// What running daemons leave for those that start later, which cannot see what happened before: the
// cluster's primaries, when their slots last moved, and when data may last have been lost. Copies
// lie in a few fixed slots, so that one outlives the shard that is lost. They expire with the last
// lease that their writer can have granted.
//
// Everything happens on the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/cluster/node_set.h"

namespace holdfast::redis {

struct Layout {
  struct Primary {
    std::string id;
    uint64_t slots = 0;          // a digest
    uint64_t migrate_calls = 0;  // see MigrationWatch
    uint64_t addslots_calls = 0;
    BootTime moved_at = {};  // the latest SlotMove::at of its slots

    friend bool operator==(const Primary&, const Primary&) = default;
  };
  std::vector<Primary> primaries = {};
  BootTime lost_at = {};  // as in LostInMove

  friend bool operator==(const Layout&, const Layout&) = default;
};

// Times are stored as ages at `now`. Returns nullopt for text that is no layout.
std::string EncodeLayout(const Layout& layout, BootTime now);
std::optional<Layout> DecodeLayout(absl::string_view text, BootTime written_at);

// `current` with the times that follow from `recorded`. Any difference between the two counts as a
// move at `now`, and as a loss if a primary is gone or has been assigned slots.
Layout Inherit(Layout current, const Layout& recorded, BootTime now);

class LayoutRecord {
 public:
  // The references outlive it.
  LayoutRecord(const std::string& prefix, const NodeSet& nodes, const Clock& clock);

  // Calls `on_layout` for each copy that can be read, and then `done`, maybe from within this call.
  void Read(const std::function<void(const Layout&)>& on_layout, std::function<void()> done);
  // Does nothing if the same layout was written a short while ago.
  void Write(Layout layout, absl::Duration max_lease);

 private:
  // Null if the slot's node is down.

  const KeyLayout keys_;
  const NodeSet& nodes_;
  const Clock& clock_;
  Layout written_;
  BootTime written_at_;
};

}  // namespace holdfast::redis
