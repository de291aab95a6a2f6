// SPDX-License-Identifier: Apache-2.0
#include "src/store/cluster_pin.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace holdfast {

ClusterPin::Verdict ClusterPin::Judge(const std::string& server, const std::string& id,
                                      size_t members) {
  const bool repeated = !ids_.insert_or_assign(server, id).second;
  const bool replaces = pinned_.has_value() && id != pinned_;
  if (id != pinned_) {
    const auto agreeing = static_cast<size_t>(
        std::ranges::count_if(ids_, [&](const auto& entry) { return entry.second == id; }));
    const size_t votes = 2 * std::max(agreeing, members);
    const size_t expected = std::max(listed_, pinned_members_);
    const bool undisputed = !replaces && repeated && agreeing == ids_.size();
    if (votes < expected || (votes == expected && !undisputed)) return Verdict::kRefuse;
    if (replaces && replacement_ == Replacement::kRefuse) return Verdict::kRefuse;
  }
  pinned_ = id;
  pinned_members_ = members;
  ids_.clear();
  return replaces ? Verdict::kUseReplacement : Verdict::kUse;
}

std::string ClusterPin::WhyRefused(const std::string& server) const {
  if (pinned_.has_value()) {
    return absl::StrCat(
        server,
        " belongs to another cluster than the one that this daemon has used; repair that "
        "server, or restart the daemon if the cluster was replaced");
  }
  return absl::StrCat("the cluster of ", server, " has too few members for the ", listed_,
                      " servers in the store's URL; repair that server, or list only its cluster");
}

}  // namespace holdfast
