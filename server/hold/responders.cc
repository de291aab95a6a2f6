// SPDX-License-Identifier: Apache-2.0
#include "server/hold/responders.h"

#include "src/engine/api/errors.h"

namespace holdfast::server {

std::string DescribeLoss(LossReason reason) {
  // The store keeps no record of a release, so this daemon cannot tell the two apart.
  if (reason == LossReason::kStoreLostIt)
    return "the hold was released through another daemon, or the store has lost it";
  return std::string(engine::LostStatus(reason).message());
}

}  // namespace holdfast::server
