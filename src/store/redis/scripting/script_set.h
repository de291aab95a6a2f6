// SPDX-License-Identifier: Apache-2.0
//
// The Lua scripts of the store: their text with its constants and shared parts
// filled in, and the digests under which a server keeps them.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/store/redis/net/server_info.h"

namespace holdfast::redis {

// kGive is kApply for releases that need memory when Redis has none left. (Not for others: a server
// that forgets its scripts must forget them for all requests of a key.)
enum class Script { kApply, kGive, kRenew, kInspect, kForce, kBeat, kWatch, kRegistry };
inline constexpr std::array kAllScripts = {Script::kApply,   Script::kGive,    Script::kRenew,
                                           Script::kInspect, Script::kForce,   Script::kBeat,
                                           Script::kWatch,   Script::kRegistry};

class ScriptSet {
 public:
  // All are part of the scripts: `max_lease` is the grace that they open, and channels are named
  // after the database or the cluster's node. Where there is a node, parts are used that are for a
  // cluster (scripts/*_in_cluster.lua).
  explicit ScriptSet(absl::Duration max_lease, int database = 0, std::string node = "",
                     bool unprefixed = false)
      : max_lease_(max_lease),
        database_(database),
        node_(std::move(node)),
        unprefixed_(unprefixed) {}

  // Builds the texts for a server of that version: from 7 on a script says what it needs (renewing,
  // releasing and looking work when Redis is full). The digests are forgotten.
  // A shard's registry needs only the scripts of the failover protocol.
  enum class Scope { kAll, kRegistry };
  void Build(const ServerInfo& server, Scope scope = Scope::kAll);

  absl::string_view text(Script script) const { return At(script).text; }
  // The server's answer to SCRIPT LOAD.
  const std::string& sha(Script script) const { return At(script).sha; }
  void set_sha(Script script, absl::string_view sha);

  // Whether they wake waiters by sharded publish/subscribe.
  bool sharded() const { return sharded_; }
  // Whether the server can be told to move an expiry forward only.
  bool knows_greater() const { return knows_greater_; }

  // Runs once per connection and is sent as text.
  const std::string& open_text() const { return open_; }
  const std::string& end_grace_text() const { return end_grace_; }
  // In a cluster: for each slot, for the server, and for the shard.
  const std::string& open_slot_text() const { return open_slot_; }
  const std::string& meet_text() const { return meet_; }
  const std::string& check_shard_text() const { return check_shard_; }
  // For one lock whose slot is being moved.
  const std::string& renew_alone_text() const { return renew_alone_; }

 private:
  struct Entry {
    std::string text;
    std::string sha;
  };
  const Entry& At(Script script) const { return entries_.at(static_cast<size_t>(script)); }

  const absl::Duration max_lease_;
  const int database_;
  const std::string node_;
  const bool unprefixed_;  // see scripts/redisson.lua
  bool sharded_ = false;
  bool knows_greater_ = false;
  std::array<Entry, kAllScripts.size()> entries_;
  std::string open_;
  std::string end_grace_;
  std::string open_slot_;
  std::string meet_;
  std::string check_shard_;
  std::string renew_alone_;
};

}  // namespace holdfast::redis
