// SPDX-License-Identifier: Apache-2.0
//
// What comes out of the engine, to be passed on in this order.
#pragma once

#include <vector>

#include "src/base/store_types.h"
#include "src/engine/api/commands.h"

namespace holdfast::engine {

struct Output {
  std::vector<StoreRequest> requests;
  std::vector<Event> events;
  bool empty() const { return requests.empty() && events.empty(); }
};

}  // namespace holdfast::engine
