// SPDX-License-Identifier: Apache-2.0
//
// The format of the ZooKeeper node that holds a key's record. A header line such as "1 k3j8...x
// 60\n" precedes the value, with the format's version, the marker (see below), and the seconds for
// which the record must be kept.
//
// A node that is deleted and created again restarts its versions at 0, so a version check alone
// could match another instance of it. Each instance therefore has a child with a random name, the
// marker. It is created and deleted with the record, and every change checks it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::zookeeper {

struct RecordText {
  std::string marker;
  absl::Duration keep;
  std::string value;
};

std::string EncodeRecord(const RecordText& record);
// nullopt if the data is not a record.
std::optional<RecordText> DecodeRecord(absl::string_view data);

// The contents of Version::tag. The marker is empty if the node is not a record.
struct RecordTag {
  int32_t version = 0;
  std::string marker;

  std::string ToString() const;
  static RecordTag Of(const versioned::Version& version);
};

}  // namespace holdfast::zookeeper
