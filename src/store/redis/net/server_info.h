// SPDX-License-Identifier: Apache-2.0
//
// What INFO says about the server behind a connection.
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
    std::string address;  // and port, as its primary lists it
    int64_t offset = 0;   // up to which it has the data, as it last said
  };

  std::string run_id;   // of this run of the process; empty: the server hides it
  std::string repl_id;  // of its data's history
  std::string role;     // "master" or "slave"
  // Its last promotion: the history that it had as a replica, and how far. In a server that was
  // never promoted, or that forgot it for lack of replicas, zeros and -1.
  std::string former_repl_id;
  std::string former_offset;
  bool in_cluster = false;
  int major_version = 0;
  int word_bits = 64;
  int64_t offset = 0;  // of the end of its data
  std::vector<Replica> replicas;
  size_t connected_replicas = 0;  // a proxy may count them without listing them
  std::optional<absl::Duration> uptime;

  // One life of a primary: a restart, a promotion or a flush makes a new one, unless the server
  // hides its ids.
  std::string Incarnation() const;
  // The same of a cluster's node: it stays when a first replica attaches, which gives the server's
  // data a new history.
  std::string NodeIncarnation() const;
  // If so, its restarts and failovers leave its incarnation as it is.
  bool hides_an_id() const { return run_id.empty() || repl_id.empty(); }
  bool was_promoted() const { return former_offset != "-1"; }
};

// The server's end of the connection, from CLIENT INFO, in the form of Replica::address; or empty.
std::string ParseOwnAddress(absl::string_view client_info);

// Reads the sections "server" and "replication" of INFO, given one after the other or at once.
void ParseInfo(absl::string_view text, ServerInfo* info);

}  // namespace holdfast::redis
