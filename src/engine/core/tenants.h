// SPDX-License-Identifier: Apache-2.0
//
// The table of tenants. A tenant is the record of what one identity of the access policy uses at
// this daemon, which its quotas limit (records/tenant.h). Records are never removed, so pointers to
// them stay valid. The policy bounds their number.
#pragma once

#include <memory>

#include "absl/container/flat_hash_map.h"
#include "src/engine/api/access.h"
#include "src/engine/records/tenant.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

class Tenants {
 public:
  explicit Tenants(Environment* env) : env_(*env) {}

  // Null if no policy restricts the principal.
  Tenant* Of(const SharedText& principal) {
    return env_.Restricts(principal) ? &FindOrAdd(principal) : nullptr;
  }
  // Replaces Environment::policy. New quotas apply to new requests only.
  void Replace(std::shared_ptr<const AccessPolicy> policy);

  const absl::flat_hash_map<SharedText, std::unique_ptr<Tenant>>& all() const { return tenants_; }

 private:
  Tenant& FindOrAdd(const SharedText& principal);

  Environment& env_;
  absl::flat_hash_map<SharedText, std::unique_ptr<Tenant>> tenants_;
  Tenant* latest_ = nullptr;  // a cache: commands arrive in batches from one caller
};

}  // namespace holdfast::engine
