// SPDX-License-Identifier: Apache-2.0
#include "server/front/front.h"

#include "src/base/status.h"

namespace holdfast::server {

engine::CommandHead HeadFor(const Front& front, const Connection& connection,
                            const Principal& principal, uint64_t channel) {
  const SharedText& name = principal.name.empty() ? connection.principal : principal.name;
  return engine::CommandHead{
      {channel, 1}, name, front.clock->Now(), connection.lane, principal.credential};
}

absl::Status QueueFull() {
  return Fail(Reason::kLimitReached, "queue",
              "the daemon's command queue is full; try again later");
}

}  // namespace holdfast::server
