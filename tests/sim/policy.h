// SPDX-License-Identifier: Apache-2.0
//
// An access policy for simulations: one set of rules for all principals.
#pragma once

#include <memory>
#include <vector>

#include "src/engine/api/access.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

struct SimPolicy final : engine::AccessPolicy {
  bool Allows(const SharedText&, engine::Action action, const KeyName& name) const override {
    return action != engine::Action::kAcquire || name != revoked_key;
  }
  bool AllowsSome(const SharedText&, engine::Action, const KeyName&) const override { return true; }
  bool Accepts(const SharedText&, const SharedText&) const override { return !revoked_credentials; }
  engine::Quotas QuotasOf(const SharedText&) const override { return quotas; }

  KeyName revoked_key;
  bool revoked_credentials = false;
  engine::Quotas quotas;
};

// One that revokes the right to `key` or all credentials, or that has tight quotas.
inline std::shared_ptr<const SimPolicy> DrawRestrictivePolicy(World* world, const KeyName& key) {
  auto policy = std::make_shared<SimPolicy>();
  if (world->Chance(0.5)) {
    world->Note("a policy revokes the right to ", key.key);
    policy->revoked_key = key;
  } else if (world->Chance(0.4)) {
    world->Note("a policy revokes the credentials");
    policy->revoked_credentials = true;
  } else {
    world->Note("a policy sets quotas");
    policy->quotas.holds = static_cast<size_t>(world->Between(1, 3));
    policy->quotas.waiters = static_cast<size_t>(world->Between(0, 2));
    policy->quotas.acquires_per_second = static_cast<size_t>(world->Between(5, 50));
  }
  return policy;
}

}  // namespace holdfast::sim
