// SPDX-License-Identifier: Apache-2.0
//
// The layout of Holdfast's data in etcd. No client's namespace begins with `!`.
// A SERVICE is the random id of one daemon's etcd client (etcd_service.h).
//   PREFIX NAMESPACE / KEY       a record
//   PREFIX !fence/SERVICE        the fence of a connection (changes.h)
//   PREFIX !news/SERVICE/NUMBER  a service's latest watch events; listeners watch these keys
//   PREFIX !listening/SERVICE    exists while the service listens for watch events
//   PREFIX !alive/DAEMON         rewritten with each heartbeat
//
// Changes in one transaction share etcd's revision, but the store needs one for each write. So the
// last byte of a value is the number of its change within the transaction, and the record's
// revision is 64 times etcd's plus that number.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/names.h"
#include "src/store/etcd/rpc.pb.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::etcd {

class KeyNames {
 public:
  explicit KeyNames(std::string prefix) : prefix_(std::move(prefix)) {}

  std::string Records(const std::string& ns) const { return absl::StrCat(prefix_, ns, "/"); }
  std::string Record(const KeyName& name) const { return absl::StrCat(Records(name.ns), name.key); }
  std::string Fence(const std::string& service) const {
    return absl::StrCat(prefix_, "!fence/", service);
  }
  std::string EventPrefix() const { return absl::StrCat(prefix_, "!news/"); }
  std::string ListenerPrefix() const { return absl::StrCat(prefix_, "!listening/"); }
  std::string HeartbeatPrefix() const { return absl::StrCat(prefix_, "!alive/"); }

 private:
  const std::string prefix_;
};

// The first key after all that begin with `prefix`, which must have a byte other than 0xff.
inline std::string PrefixEnd(std::string prefix) {
  while (static_cast<unsigned char>(prefix.back()) == 0xff) prefix.pop_back();
  ++prefix.back();
  return prefix;
}

inline constexpr size_t kMaxChangesPerTransaction = 64;

// Appends the number of the change.
std::string Pack(std::string value, size_t number);

// No lease is used for longer. The age that Stamp() writes must never be too small, because the
// record would then look too old.
inline constexpr absl::Duration kMaxLeaseAge = absl::Hours(24 * 30);

// Puts the age of a record's lease in front of its value (record_ages.h). It is encoded as protobuf
// field 15, which older releases skip. SnapshotOf removes it.
std::string Stamp(const std::string& value, absl::Duration lease_age);

// The original value, and the record's revision.
struct Unpacked {
  std::string value;
  int64_t revision = 0;
};
Unpacked Unpack(const rpc::KeyValue& stored);

// Converts a record's revision to etcd's.
int64_t EtcdRevisionOf(int64_t revision);

// `read` has at most one record, and was read at etcd's `revision`.
versioned::Snapshot SnapshotOf(const google::protobuf::RepeatedPtrField<rpc::KeyValue>& read,
                               int64_t revision);
versioned::Snapshot SnapshotOf(const rpc::KeyValue& record, int64_t revision);
versioned::Snapshot SnapshotOf(const rpc::Event& event);
// The state after change `number` of a transaction has written `value`. It omits the value.
versioned::Snapshot SnapshotAfter(const std::string& value, size_t number, int64_t revision);

}  // namespace holdfast::etcd
