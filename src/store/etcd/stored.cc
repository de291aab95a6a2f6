// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/stored.h"

#include <utility>

namespace holdfast::etcd {
namespace {

constexpr int64_t kNumbers = kMaxChangesPerTransaction;
constexpr char kStampTag = 15 << 3 | 5;  // field 15, fixed32: milliseconds
constexpr size_t kStampBytes = 4;

int64_t AsOf(int64_t revision) { return revision * kNumbers + kNumbers - 1; }

}  // namespace

std::string Pack(std::string value, size_t number) {
  value.push_back(static_cast<char>(number));
  return value;
}

std::string Stamp(const std::string& value, absl::Duration lease_age) {
  const int64_t millis = absl::ToInt64Milliseconds(std::min(lease_age, kMaxLeaseAge)) + 1;
  std::string stamp(1, kStampTag);
  for (size_t i = 0; i < kStampBytes; ++i) stamp.push_back(static_cast<char>(millis >> (8 * i)));
  return stamp + value;
}

Unpacked Unpack(const rpc::KeyValue& stored) {
  Unpacked unpacked{stored.value(), stored.mod_revision() * kNumbers};
  if (unpacked.value.empty()) return unpacked;  // not written by Holdfast
  unpacked.revision += static_cast<unsigned char>(unpacked.value.back()) % kNumbers;
  unpacked.value.pop_back();
  return unpacked;
}

int64_t EtcdRevisionOf(int64_t revision) { return revision / kNumbers; }

versioned::Snapshot SnapshotOf(const rpc::KeyValue& record, int64_t revision) {
  Unpacked unpacked = Unpack(record);
  versioned::Snapshot snapshot{.version = {.revision = unpacked.revision},
                               .value = std::move(unpacked.value),
                               .as_of = AsOf(revision)};
  std::string& value = snapshot.value;
  if (value.size() <= kStampBytes + 1 || value[0] != kStampTag) return snapshot;
  int64_t millis = 0;
  for (size_t i = kStampBytes; i > 0; --i)
    millis = millis << 8 | static_cast<unsigned char>(value[i]);
  snapshot.timer = record.lease();
  snapshot.written_after = absl::Milliseconds(millis);
  value.erase(0, kStampBytes + 1);
  return snapshot;
}

versioned::Snapshot SnapshotOf(const google::protobuf::RepeatedPtrField<rpc::KeyValue>& read,
                               int64_t revision) {
  if (read.empty()) return {.as_of = AsOf(revision)};
  return SnapshotOf(read[0], revision);
}

versioned::Snapshot SnapshotOf(const rpc::Event& event) {
  const int64_t revision = event.kv().mod_revision();
  if (event.type() == rpc::Event::DELETE) return {.as_of = AsOf(revision)};
  return SnapshotOf(event.kv(), revision);
}

versioned::Snapshot SnapshotAfter(const std::string& value, size_t number, int64_t revision) {
  versioned::Snapshot now{.as_of = AsOf(revision)};
  if (!value.empty()) now.version.revision = revision * kNumbers + static_cast<int64_t>(number);
  return now;
}

}  // namespace holdfast::etcd
