// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/tenants.h"

#include <utility>

namespace holdfast::engine {

Tenant& Tenants::FindOrAdd(const SharedText& principal) {
  if (latest_ != nullptr && latest_->principal == principal) return *latest_;
  std::unique_ptr<Tenant>& tenant = tenants_[principal];
  if (tenant == nullptr) {
    tenant = std::make_unique<Tenant>();
    tenant->principal = principal;
    tenant->quotas = env_.policy->QuotasOf(principal);
  }
  latest_ = tenant.get();
  return *latest_;
}

void Tenants::Replace(std::shared_ptr<const AccessPolicy> policy) {
  env_.policy = std::move(policy);
  for (auto& [principal, tenant] : tenants_) tenant->quotas = env_.policy->QuotasOf(principal);
}

}  // namespace holdfast::engine
