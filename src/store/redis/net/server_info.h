// SPDX-License-Identifier: Apache-2.0
//
// Parses what INFO says about the server behind a connection. The failover protocol uses its ids to
// notice a restart or a promotion, and its replicas' offsets to know which writes they have.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace holdfast::redis {

inline constexpr absl::string_view kPrimaryRole = "master";

struct ServerInfo {
  struct Replica {
    std::string address;  // with the port, as its primary lists it
    int64_t offset = 0;   // the replication offset that it last acknowledged
    int64_t lag = 0;      // whole seconds since then
  };

  std::string run_id;   // of this run of the process; empty: the server hides it
  std::string repl_id;  // the replication id, which names the history of its data
  std::string role;     // "master" or "slave"
  // Its last promotion: the replication id and the offset that it had as a replica. They are zeros
  // and -1 if it was never promoted, or has forgotten that for lack of replicas.
  std::string former_repl_id;
  std::string former_offset;
  bool in_cluster = false;
  int major_version = 0;
  int word_bits = 64;
  int64_t offset = 0;  // the replication offset of the end of its data
  std::vector<Replica> replicas;
  size_t connected_replicas = 0;  // a proxy may count them without listing them
  std::optional<absl::Duration> uptime;
  int64_t time_micros = 0;  // since 1970; 0: not reported

  // A lower bound of the process's age. `uptime` is the difference of two times in whole seconds.
  absl::Duration LeastAge() const;
  // Identifies one lifetime of a primary's data. A restart or a promotion begins a new one, unless
  // the server hides its ids.
  std::string Incarnation() const;
  // The same for a cluster's node. It does not change when a first replica attaches, although the
  // replication id does.
  std::string NodeIncarnation() const;
  // Whether a proxy hides the run id or the replication id. A restart or a failover may then leave
  // the incarnation unchanged.
  bool hides_an_id() const { return run_id.empty() || repl_id.empty(); }
  bool was_promoted() const { return former_offset != "-1"; }
};

// The server's end of the connection, from CLIENT INFO, in the form of Replica::address; or empty.
std::string ParseOwnAddress(absl::string_view client_info);

// Parses INFO's sections "server" and "replication", in one call or two.
void ParseInfo(absl::string_view text, ServerInfo* info);

}  // namespace holdfast::redis
