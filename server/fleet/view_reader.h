// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>

#include "server/fleet/fleet_context.h"
#include "server/fleet/fleet_view.h"

namespace holdfast::server {

// What a FleetView has to contain.
struct ViewQuery {
  std::set<std::string> clients = {};  // by ClientIdOf
  std::set<std::string> history = {};  // entry names
  bool waiters = false;                // of all daemons
  // kOfOthers: the daemons of the clients and waiters.
  enum class Daemons { kNone, kOfOthers, kAll } daemons = Daemons::kNone;
};

// A view that lacks what could not be read; then `status` is the first failure.
using OnView = std::function<void(const FleetView& view, const absl::Status& status)>;

// Reads from the directory what `query` asks for and `view` lacks, and calls `done` as the
// directory calls its callbacks. `view` is usable, though incomplete, before that.
void ReadView(const FleetContext& context, const ViewQuery& query, std::shared_ptr<FleetView> view,
              OnView done);

// An empty view as of now.
std::shared_ptr<FleetView> NewView(const FleetContext& context);

}  // namespace holdfast::server
