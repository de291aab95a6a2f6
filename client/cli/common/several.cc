// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/several.h"

#include <algorithm>
#include <utility>

#include "client/lib/acquire_fields.h"
#include "src/base/limits.h"

namespace holdfast::cli {

Taken ToTaken(v1::AcquireResponse answer, const std::string& key) {
  Taken taken;
  if (answer.has_grant()) taken.grants.push_back(std::move(*answer.mutable_grant()));
  taken.busy_key = key;
  taken.refusal = std::move(answer);
  return taken;
}

Taken ToTaken(v1::AcquireAllResponse answer) {
  Taken taken;
  for (v1::Grant& grant : *answer.mutable_grants()) taken.grants.push_back(std::move(grant));
  taken.busy_key = answer.busy_key();
  taken.refusal.set_outcome(answer.outcome());
  taken.refusal.set_reason(answer.reason());
  taken.refusal.set_queue_length(answer.queue_length());
  taken.refusal.set_holders_hidden(answer.holders_hidden());
  taken.refusal.mutable_holders()->Swap(answer.mutable_holders());
  taken.refusal.mutable_cycle()->Swap(answer.mutable_cycle());
  return taken;
}

v1::AcquireAllRequest ForAll(const v1::AcquireRequest& one, const ModeOptions& mode,
                             const std::vector<std::string>& more_keys) {
  v1::AcquireAllRequest all;
  client::CopyAcquireFields(one, all);
  const auto add = [&](const std::string& key) {
    v1::KeyAndMode& wanted = *all.add_keys();
    wanted.set_key(key);
    SetMode(mode, wanted);
  };
  add(one.key());
  for (const std::string& key : more_keys) add(key);
  return all;
}

absl::Duration WaitOfRequest(absl::Duration remaining) {
  if (remaining == absl::InfiniteDuration()) return limits::kMaxWait;
  return std::max(remaining, absl::ZeroDuration());
}

bool WaitGoesOn(const Taken& taken, absl::Duration wait) {
  return wait == absl::InfiniteDuration() && taken.grants.empty() &&
         taken.refusal.reason() == v1::NOT_ACQUIRED_REASON_WAIT_EXPIRED;
}

}  // namespace holdfast::cli
