// SPDX-License-Identifier: Apache-2.0
//
// Turns the responses of etcd's members into findings for `holdfast doctor`.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "src/store/diagnosis.h"

namespace holdfast::etcd {

struct MemberStatus {
  std::string version;
  uint64_t cluster_id = 0;
  bool has_leader = false;
  int64_t db_bytes = 0;
  int64_t quota_bytes = 0;  // 0: not reported, as before etcd 3.6
  std::vector<std::string> alarms = {};
};

// PERMISSION_DENIED in a StatusOr means that the user may not ask.
struct MemberFacts {
  std::string address;
  absl::StatusOr<MemberStatus> status;
};

struct ClusterFacts {
  std::string prefix;
  absl::StatusOr<int> voting_members;
  absl::Status access;                          // to read and write below the prefix
  absl::StatusOr<int64_t> uncompacted_history;  // revisions; 0 if etcd has ever compacted
};

// Pure functions.
void JudgeMembers(absl::Span<const MemberFacts> members, Findings* findings);
void JudgeCluster(const ClusterFacts& cluster, Findings* findings);

}  // namespace holdfast::etcd
