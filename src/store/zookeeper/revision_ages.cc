// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/revision_ages.h"

#include <algorithm>

namespace holdfast::zookeeper {
namespace {

constexpr absl::Duration kSpacing = absl::Seconds(1);
// Samples are at least an eighth of their age apart, which leaves about 150 after a year.
constexpr int kPartOfAge = 8;

}  // namespace

void RevisionAges::Note(int64_t revision, BootTime now) {
  if (revision <= latest_) return;
  latest_ = revision;
  const size_t size = seen_.size();
  // The new sample replaces the last one if it is still close to the one before.
  if (size > 1 && now - seen_[size - 2].at < kSpacing) seen_.pop_back();
  for (size_t i = 1; i + 1 < seen_.size();) {
    if (seen_[i + 1].at - seen_[i - 1].at < (now - seen_[i + 1].at) / kPartOfAge) {
      seen_.erase(seen_.begin() + static_cast<std::ptrdiff_t>(i));
    } else {
      ++i;
    }
  }
  seen_.push_back({revision, now});
}

absl::Duration RevisionAges::AgeOf(int64_t revision, BootTime now) const {
  const auto first =
      std::lower_bound(seen_.begin(), seen_.end(), revision,
                       [](const Seen& seen, int64_t wanted) { return seen.revision < wanted; });
  if (first == seen_.end() || now < first->at) return absl::ZeroDuration();
  return now - first->at;
}

}  // namespace holdfast::zookeeper
