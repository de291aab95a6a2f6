// SPDX-License-Identifier: Apache-2.0
//
// The layout is a summary of a cluster's past: its primaries, when their slots last moved, and when
// data may last have been lost. A daemon needs these facts to decide a slot's grace period, but
// cannot observe what happened before it started. So running daemons record the layout for those
// that start later (layout_record.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/clock.h"

namespace holdfast::redis {

struct Layout {
  struct Primary {
    std::string id;
    uint64_t slots = 0;          // a digest of the primary's slots
    uint64_t migrate_calls = 0;  // see SlotActivity in node_state.h
    uint64_t addslots_calls = 0;
    BootTime moved_at = {};  // when one of its slots last moved or was migrating

    friend bool operator==(const Primary&, const Primary&) = default;
  };
  std::vector<Primary> primaries = {};
  BootTime lost_at = {};  // when any node may last have lost data

  friend bool operator==(const Layout&, const Layout&) = default;
};

// Times are stored as ages at `now`. Returns nullopt for text that is no layout.
std::string EncodeLayout(const Layout& layout, BootTime now);
std::optional<Layout> DecodeLayout(absl::string_view text, BootTime written_at);

// `current` with the times that follow from `recorded`. Any difference between the two counts as a
// move at `now`, and as a loss if a primary is gone or has been assigned slots.
Layout Inherit(Layout current, const Layout& recorded, BootTime now);

}  // namespace holdfast::redis
