// SPDX-License-Identifier: Apache-2.0
//
// The input of the checks of a Redis setup (src/store/diagnosis.h): what the servers report about
// themselves, and the daemon's settings. collect.h gathers these facts, and judge_server.h and
// judge_topology.h turn them into findings without any I/O.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "absl/time/time.h"

namespace holdfast::redis {

enum class Topology : uint8_t { kSingle, kSentinel, kCluster, kRedlock };

struct DiagnosisSettings {
  std::string prefix;
  absl::Duration max_lease;
  size_t acked_replicas = 0;
  Topology topology = Topology::kSingle;
  absl::Duration session_lease = {};
  bool info_only = false;  // ask servers little, and nothing that a strict ACL would log as denied
  bool confirms_primary = false;  // sentinel/confirmation.h
};

// Names and values, as INFO and CONFIG GET return them.
struct Fields {
  std::map<std::string, std::string> values;

  bool Has(const std::string& name) const { return values.contains(name); }
  std::string Text(const std::string& name) const { return Has(name) ? values.at(name) : ""; }
  // Zero if it is missing.
  int64_t Number(const std::string& name) const {
    int64_t number = 0;
    return absl::SimpleAtoi(Text(name), &number) ? number : 0;
  }
};

// From this many keys on, the time that a listing spends on other programs' keys is noticeable.
inline constexpr int64_t kManyKeys = 100'000;

// Whether a server with this INFO has replicas, but no replication id to show their promotion.
inline bool HidesFailovers(const Fields& info) {
  return info.Number("connected_slaves") > 0 && info.Text("master_replid").empty();
}

// A failed StatusOr says why the server did not report that fact.
struct ServerFacts {
  std::string address;
  absl::Status connection;  // if it failed, nothing else is set
  absl::Duration round_trip;
  absl::StatusOr<Fields> info;
  absl::StatusOr<Fields> config;
  absl::StatusOr<absl::Duration> clock_offset;  // positive: the server's clock is ahead
  // The commands and channels that Holdfast needs and that the ACL denies to its user.
  absl::StatusOr<std::vector<std::string>> denied;
  absl::StatusOr<std::vector<absl::Duration>> max_leases;  // of the daemons that may hold locks
  absl::Status wait;         // the response to WAIT; asked only if HidesFailovers()
  int64_t foreign_keys = 0;  // an estimate of other programs' keys, if the database is large
  std::vector<std::string> other_prefixes;  // of daemons on the same database
};

struct SentinelFacts {
  std::string address;
  absl::Status connection;         // also fails if it does not know the primary's name
  std::string primary;             // "host:port"
  absl::Status quorum;             // SENTINEL CKQUORUM; PERMISSION_DENIED if that is not allowed
  int64_t sentinels = 0;           // how many it knows, itself included; 0: unknown
  absl::Duration down_after = {};  // 0: unknown
  std::string denial = {};         // of a command that confirms the primary
  std::vector<std::string> down = {};  // the sentinels and replicas that it lists and cannot reach
};

}  // namespace holdfast::redis
