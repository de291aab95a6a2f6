// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/stored.h"

#include <gtest/gtest.h>

namespace holdfast::etcd {
namespace {

// A lease for a long minimum hold is given out for hours.
TEST(StoredTest, ARecordNeverLooksOlderThanItIs) {
  for (const absl::Duration lease_age : {absl::Seconds(1), absl::Hours(9), kMaxLeaseAge}) {
    rpc::KeyValue record;
    record.set_value(Pack(Stamp("value", lease_age), 0));
    EXPECT_EQ(SnapshotOf(record, 1).written_after, lease_age + absl::Milliseconds(1));
  }
}

}  // namespace
}  // namespace holdfast::etcd
