// SPDX-License-Identifier: Apache-2.0
#include "src/engine/records/tenant.h"

#include "absl/strings/str_cat.h"
#include "src/base/count_text.h"
#include "src/base/status.h"

namespace holdfast::engine {

absl::Status Tenant::Exceeded(const QuotaKind& quota, absl::Duration retry_after) const {
  return FailRetryable(Reason::kLimitReached,
                       absl::StrCat("identity '", principal, "' has reached its quota '",
                                    quota.name, "' of ", CountText(quotas.*quota.limit)),
                       retry_after, absl::StrCat(kQuotaField, quota.name));
}

}  // namespace holdfast::engine
