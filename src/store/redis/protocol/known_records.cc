// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/known_records.h"

#include <limits>

#include "absl/hash/hash.h"

namespace holdfast::redis {
namespace {

// A daemon does not learn of the end of every lock.
constexpr size_t kMost = 1'000'000;
constexpr int64_t kLongest = std::numeric_limits<uint32_t>::max();
constexpr int64_t kMostFields = std::numeric_limits<uint16_t>::max();
constexpr int64_t kLatest = int64_t{1} << 47;

uint64_t IdOf(absl::string_view hold_id) { return absl::HashOf(hold_id); }

}  // namespace

KnownRecord KnownRecord::Of(int64_t granted, int64_t lease, int64_t max_hold_end, int64_t fields) {
  const int64_t max_hold = max_hold_end == 0 ? 0 : max_hold_end - granted;
  const bool fits = granted > 0 && granted < kLatest && lease > 0 && lease <= kLongest &&
                    max_hold >= 0 && max_hold <= kLongest && fields > 0 && fields <= kMostFields;
  if (!fits) return {};
  return {granted, static_cast<uint32_t>(lease), static_cast<uint32_t>(max_hold),
          static_cast<uint16_t>(fields)};
}

KnownRecord KnownRecord::From(const RenewalNote& note) {
  return {static_cast<int64_t>(note[0] >> 16), static_cast<uint32_t>(note[1] >> 32),
          static_cast<uint32_t>(note[1]), static_cast<uint16_t>(note[0])};
}

RenewalNote KnownRecord::Note() const {
  return {static_cast<uint64_t>(granted) << 16 | fields, uint64_t{lease} << 32 | max_hold};
}

KnownRecord KnownRecords::Find(absl::string_view hold_id) const {
  if (records_.empty()) return {};
  const auto it = records_.find(IdOf(hold_id));
  return it == records_.end() ? KnownRecord() : it->second;
}

void KnownRecords::Learn(absl::string_view hold_id, const KnownRecord& record) {
  if (record.granted != 0) {
    if (records_.size() >= kMost) records_.clear();
    records_[IdOf(hold_id)] = record;
  } else if (!records_.empty()) {
    records_.erase(IdOf(hold_id));
  }
}

}  // namespace holdfast::redis
