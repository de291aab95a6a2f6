// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <uv.h>

#include <string>

#include "server/fleet/records_codec.h"
#include "src/base/clock.h"
#include "src/engine/engine.h"
#include "src/store/directory.h"

namespace holdfast::server {

// What the parts of a Fleet work with. All of it outlives them.
struct FleetContext {
  uv_loop_t* loop;
  Directory& directory;
  const engine::Engine& engine;
  const Clock& clock;
  const WallClock& wall_clock;
  std::string daemon_id;

  Moment Now() const { return {clock.Now(), wall_clock.UnixMillis()}; }
};

}  // namespace holdfast::server
