// SPDX-License-Identifier: Apache-2.0
#include "src/engine/api/engine_options.h"

#include "absl/strings/match.h"

namespace holdfast::engine {

absl::Duration EngineOptions::ReleaseDelayOf(const KeyName& name) const {
  const ReleaseDelay* best = nullptr;
  for (const ReleaseDelay& rule : release_delays) {
    if (rule.ns != name.ns || !absl::StartsWith(name.key, rule.prefix)) continue;
    if (best == nullptr || rule.prefix.size() >= best->prefix.size()) best = &rule;
  }
  return best == nullptr ? absl::ZeroDuration() : best->delay;
}

}  // namespace holdfast::engine
