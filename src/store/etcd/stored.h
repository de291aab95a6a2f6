// SPDX-License-Identifier: Apache-2.0
//
// How records and news stand in etcd. Changes that share a transaction (changes.h) share etcd's
// revision, too; so each has a number of its own in it, a last byte of the value, and its revision
// for the store is both together.
//
// Pure functions.
#pragma once

#include <cstdint>
#include <string>

#include "src/store/etcd/rpc.pb.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::etcd {

inline constexpr size_t kMostInTransaction = 64;

std::string Pack(std::string value, size_t number);

// No lease is given out for longer. A stamp that is too small would make a record look too old.
inline constexpr absl::Duration kMaxLeaseAge = absl::Hours(24 * 30);

// Puts the age of a record's lease in front of its value (record_ages.h). It is encoded as protobuf
// field 15, which older releases skip. SnapshotOf removes it.
std::string Stamp(const std::string& value, absl::Duration lease_age);

// What Pack() was given, and the revision of the write.
struct Unpacked {
  std::string value;
  int64_t revision = 0;
};
Unpacked Unpack(const rpc::KeyValue& stored);

// etcd's, of a revision above.
int64_t EtcdRevisionOf(int64_t revision);

// `read` at etcd's `revision`: nothing or one record.
versioned::Snapshot SnapshotOf(const google::protobuf::RepeatedPtrField<rpc::KeyValue>& read,
                               int64_t revision);
versioned::Snapshot SnapshotOf(const rpc::KeyValue& record, int64_t revision);
versioned::Snapshot SnapshotOf(const rpc::Event& event);
// After a write of `value` as number `number` of a transaction; it has no value.
versioned::Snapshot SnapshotAfter(const std::string& value, size_t number, int64_t revision);

}  // namespace holdfast::etcd
