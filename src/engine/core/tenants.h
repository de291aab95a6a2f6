// SPDX-License-Identifier: Apache-2.0
//
// The policy in force, and a record for each identity that has used this daemon. Records are never
// removed, so pointers to them stay valid; the policy's identities bound their number.
#pragma once

#include <memory>

#include "absl/container/flat_hash_map.h"
#include "src/engine/api/access.h"
#include "src/engine/records/tenant.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Tenants {
 public:
  explicit Tenants(Turn* turn) : turn_(*turn) {}

  // Null if no policy restricts the principal.
  const Tenant* Of(const SharedText& principal) {
    return turn_.Restricts(principal) ? &FindOrAdd(principal) : nullptr;
  }
  // New quotas apply to new requests only.
  void Replace(std::shared_ptr<const AccessPolicy> policy);

  const absl::flat_hash_map<SharedText, std::unique_ptr<Tenant>>& all() const { return tenants_; }

 private:
  const Tenant& FindOrAdd(const SharedText& principal);

  Turn& turn_;
  absl::flat_hash_map<SharedText, std::unique_ptr<Tenant>> tenants_;
  const Tenant* latest_ = nullptr;  // commands arrive in batches from one caller
};

}  // namespace holdfast::engine
