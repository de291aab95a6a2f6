// SPDX-License-Identifier: Apache-2.0
//
// A daemon's list of Redlock servers, in the form in which it publishes the list to other daemons.
// They compare it with their own, because daemons whose lists overlap too little could both grant
// one key (membership.h).
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace holdfast::redlock {

struct ListedServer {
  std::string name;              // its URL, without secrets
  std::vector<std::string> ids;  // of the latest processes at that URL, oldest first
  bool responds = false;         // the last of those processes has responded recently
};

struct ServerList {
  absl::Duration keep;  // from its publication until no lock can depend on it
  std::vector<ListedServer> servers;
};

// A stored format: a line with `keep` in ms, then "NAME<tab>ID,ID<tab>RESPONDS" for each server.
// Readers ignore further fields on a server's line.
std::string EncodeServerList(const ServerList& list);
std::optional<ServerList> DecodeServerList(absl::string_view text);

// How many servers are in both lists. Two entries are one server if they share a name or an id,
// unless both respond and their current processes differ.
size_t CountShared(const ServerList& ours, const ServerList& theirs);

// Whether lists of these sizes have two quorums without a server in common.
bool QuorumsCanBeDisjoint(size_t ours, size_t theirs, size_t shared);

}  // namespace holdfast::redlock
