// SPDX-License-Identifier: Apache-2.0
#include "src/engine/support/lease_ends.h"

#include <algorithm>
#include <bit>

#include "src/base/limits.h"

namespace holdfast::engine {
namespace {

// A class is the lease as a floating-point number with a mantissa of three bits.
constexpr int kMantissaBits = 3;
constexpr int kMinExponent = 23;  // 8 ms, in nanoseconds
constexpr int kBucketsPerLeaseBits = 5;
constexpr int kClassShift = 56;
constexpr uint64_t kFinalBucket = (uint64_t{1} << kClassShift) - 1;

uint64_t BucketKey(const LeaseEnds::Entry& entry) {
  const int width_bits = (entry.lease_class >> kMantissaBits) + kMinExponent - kBucketsPerLeaseBits;
  const uint64_t time = static_cast<uint64_t>(entry.end.nanos()) >> width_bits;
  return uint64_t{entry.lease_class} << kClassShift | (entry.is_final ? kFinalBucket : time);
}

template <typename Buckets>
auto FirstBucketFrom(Buckets& buckets, uint64_t key) {
  return std::partition_point(buckets.begin(), buckets.end(),
                              [key](const auto& bucket) { return bucket.key < key; });
}

}  // namespace

uint8_t LeaseClassOf(int64_t lease_ns) {
  const auto lease = static_cast<uint64_t>(std::max(lease_ns, int64_t{2} << kMinExponent));
  const int exponent = 63 - std::countl_zero(lease);
  const auto mantissa =
      static_cast<int>(lease >> (exponent - kMantissaBits)) - (1 << kMantissaBits);
  return static_cast<uint8_t>((exponent - kMinExponent) << kMantissaBits | mantissa);
}

void LeaseEnds::Add(const Entry& entry) {
  const uint64_t key = BucketKey(entry);
  const auto bucket = FirstBucketFrom(buckets_, key);
  if (bucket == buckets_.end() || bucket->key != key) {
    buckets_.insert(bucket, {key, 1, entry.end, entry.lease_ns});
    return;
  }
  ++bucket->holds;
  bucket->end =
      entry.is_final ? std::max(bucket->end, entry.end) : std::min(bucket->end, entry.end);
  bucket->lease_ns = std::max(bucket->lease_ns, entry.lease_ns);
}

void LeaseEnds::Remove(const Entry& entry) {
  const auto bucket = FirstBucketFrom(buckets_, BucketKey(entry));
  if (--bucket->holds == 0) buckets_.erase(bucket);
}

BootTime LeaseEnds::FirstLateRenewal() const {
  BootTime late = BootTime::Infinite();
  for (auto first = buckets_.begin(); first != buckets_.end();
       first = FirstBucketFrom(buckets_, (first->key | kFinalBucket) + 1)) {
    if ((first->key & kFinalBucket) == kFinalBucket) continue;
    late = std::min(late, first->end - absl::Nanoseconds(first->lease_ns / 2));
  }
  return late;
}

void LeaseEnds::Report(BootTime received, Pong* pong) const {
  std::optional<absl::Duration> of_final;
  for (auto first = buckets_.begin(); first != buckets_.end();
       first = FirstBucketFrom(buckets_, (first->key | kFinalBucket) + 1)) {
    const absl::Duration left = std::max(first->end - received, absl::ZeroDuration());
    pong->classes.push_back({static_cast<uint32_t>(first->key >> kClassShift), left,
                             absl::Nanoseconds(SafetyMarginNs(first->lease_ns))});
    if ((first->key & kFinalBucket) == kFinalBucket) {
      of_final = std::max(of_final.value_or(left), left);
    } else {
      pong->valid_for = std::min(pong->valid_for.value_or(left), left);
    }
  }
  if (!pong->valid_for.has_value()) pong->valid_for = of_final;
}

}  // namespace holdfast::engine
