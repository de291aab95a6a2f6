// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/diagnosis/judge_members.h"

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/base/count_text.h"

namespace holdfast::etcd {
namespace {

using absl::StrCat;

constexpr int64_t kDefaultQuotaBytes = int64_t{2} << 30;
// About 5,000 locks. Below that, a new cluster may not have reached its first compaction.
constexpr int64_t kLongHistory = 10'000;
constexpr char kReclaimSpace[] = "Run etcdctl compact and defrag, or raise --quota-backend-bytes.";

bool IsUsable(const MemberFacts& member) {
  return member.status.ok() ? member.status->has_leader
                            : absl::IsPermissionDenied(member.status.status());
}

void ReportAlarm(absl::string_view alarm, const Check& check) {
  check.Fail(std::string(absl::StripAsciiWhitespace(alarm)),
             "While an alarm is raised, etcd refuses grants and renewals.",
             StrCat(kReclaimSpace, " Then run etcdctl alarm disarm."));
}

void JudgeSpace(const MemberStatus& status, const Check& check) {
  if (!status.alarms.empty()) return ReportAlarm(absl::StrJoin(status.alarms, "; "), check);
  const int64_t quota = status.quota_bytes > 0 ? status.quota_bytes : kDefaultQuotaBytes;
  const std::string message =
      StrCat("the database has ", BytesText(status.db_bytes), "; the ",
             status.quota_bytes > 0 ? "" : "default ", "quota is ", BytesText(quota));
  // A database beyond the default quota, without an alarm, has a larger one.
  if (status.db_bytes < quota / 5 * 4 || status.db_bytes > quota) return check.Ok(message);
  check.Warn(message, "At its quota, etcd refuses grants and renewals.", kReclaimSpace);
}

void JudgeSize(const absl::StatusOr<int>& voters, const Check& check) {
  if (!voters.ok()) return check.Skip(std::string(voters.status().message()), "");
  const std::string message =
      StrCat("voting members: ", *voters, "; tolerated failures: ", (*voters - 1) / 2);
  if (*voters % 2 == 1) return check.Ok(message);
  check.Warn(message, "An even number tolerates no more failures than one member fewer.",
             "Run three or five members.");
}

void JudgeCompaction(const absl::StatusOr<int64_t>& history, const Check& check) {
  if (!history.ok()) return check.Skip(std::string(history.status().message()), "");
  if (*history == 0) return check.Ok("old revisions have been compacted");
  const std::string message =
      StrCat("never compacted; revisions so far: ", CountText(static_cast<uint64_t>(*history)));
  if (*history < kLongHistory) return check.Ok(message);
  check.Warn(message, "Each grant and release adds a revision until the database is full.",
             "Start etcd with --auto-compaction-mode=periodic --auto-compaction-retention=5m. If "
             "that is set, this warning ends with the first compaction.");
}

}  // namespace

void JudgeMembers(absl::Span<const MemberFacts> members, Findings* findings) {
  const auto usable = static_cast<size_t>(std::count_if(members.begin(), members.end(), IsUsable));
  std::set<uint64_t> clusters;
  for (const MemberFacts& member : members) {
    const Check check(findings, "etcd-member", member.address);
    const std::string cause(member.status.status().message());
    if (!IsUsable(member)) {
      ReportMissingVoter(check, member.status.ok() ? "the member has no leader" : cause, usable,
                         members.size());
    } else if (!member.status.ok()) {
      check.Skip("this etcd does not show its status to the store's user",
                 "Run etcdctl endpoint status as root.");
    } else {
      check.Ok(StrCat("etcd ", member.status->version, ", has a leader"));
      JudgeSpace(*member.status, Check(findings, "etcd-space", member.address));
      clusters.insert(member.status->cluster_id);
    }
  }
  if (clusters.size() > 1) {
    Check(findings, "etcd-split-brain")
        .Fail(StrCat("the listed members belong to ", clusters.size(), " different clusters"),
              "Daemons that connect to different members grant the same key twice.",
              "List the members of one cluster in --store.");
  }
}

void JudgeCluster(const ClusterFacts& cluster, Findings* findings) {
  JudgeSize(cluster.voting_members, Check(findings, "etcd-cluster-size"));
  const Check access(findings, "etcd-permissions");
  if (cluster.access.ok()) {
    access.Ok(StrCat("the user may read and write ", cluster.prefix));
  } else if (absl::IsPermissionDenied(cluster.access)) {
    access.Fail(StrCat("the user may not read and write ", cluster.prefix),
                "Locks are keys below that prefix.",
                StrCat("Give --store a user, and run etcdctl role grant-permission ROLE "
                       "--prefix=true readwrite ",
                       cluster.prefix));
  } else {
    access.Skip(std::string(cluster.access.message()), "");
  }
  // Some versions show their alarms only to root.
  if (absl::StrContains(cluster.access.message(), "database space exceeded")) {
    ReportAlarm("etcd refuses writes: database space exceeded (NOSPACE)",
                Check(findings, "etcd-space"));
  }
  JudgeCompaction(cluster.uncompacted_history, Check(findings, "etcd-compaction"));
}

}  // namespace holdfast::etcd
