// SPDX-License-Identifier: Apache-2.0
//
// The store's Lua scripts: their texts with the constants filled in, and the digests by which a
// server knows them.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "src/base/store_types.h"
#include "src/store/redis/net/server_info.h"
#include "src/store/redis/scripting/words.h"

namespace holdfast::redis {

// The scripts that are called by their digest. kApply carries out any batch of acquires and
// releases, and the next five are variants of it:
//  * kGeneral has no fast paths.
//  * kAcquireOne, kReleaseOne and kHandoff serve the most frequent calls, with less to set up.
//  * kReleaseWhenFull serves releases that need memory when Redis has none left.
enum class Script {
  kApply,
  kGeneral,
  kAcquireOne,
  kReleaseOne,
  kHandoff,
  kReleaseWhenFull,
  kRenew,
  kInspect,
  kForce,
  kBeat,
  kWatch,
  kPublish,
  kRegistry
};
inline constexpr std::array kAllScripts = {
    Script::kApply,      Script::kGeneral, Script::kAcquireOne,
    Script::kReleaseOne, Script::kHandoff, Script::kReleaseWhenFull,
    Script::kRenew,      Script::kInspect, Script::kForce,
    Script::kBeat,       Script::kWatch,   Script::kPublish,
    Script::kRegistry};

// The cheapest script that carries out these requests of kApply.
Script ScriptFor(absl::Span<const StoreRequest> requests);

class ScriptSet {
 public:
  // The arguments become constants of the scripts. `max_lease` is the length of the grace periods
  // that they open. Channels are named after the database or the cluster's node. With a node,
  // CLUSTER is true.
  explicit ScriptSet(absl::Duration max_lease, int database = 0, std::string node = "",
                     bool unprefixed = false)
      : max_lease_(max_lease),
        database_(database),
        node_(std::move(node)),
        unprefixed_(unprefixed) {}

  // Builds the texts for the server's version. From Redis 7 on a script declares its flags, so that
  // renewals, releases and inspections work when Redis is out of memory. A shard's registry needs
  // only the scripts of the failover protocol.
  enum class Scope { kAll, kRegistry };
  void Build(const ServerInfo& server, Scope scope = Scope::kAll, const ScriptSizes& sizes = {});

  absl::string_view text(Script script) const { return At(script).text; }
  // The digest under which a server keeps the text.
  const std::string& sha(Script script) const { return At(script).sha; }

  // Whether the scripts wake waiters by sharded publish/subscribe.
  bool sharded() const { return sharded_; }
  // Whether the server has PEXPIREAT's option GT.
  bool knows_greater() const { return knows_greater_; }

  // The scripts of the failover protocol (failover/recovery.h) that run rarely, and so are sent as
  // text: open.lua, await_roster.lua and end_grace.lua.
  const std::string& open_text() const { return open_; }
  const std::string& await_roster_text() const { return await_roster_; }
  const std::string& end_grace_text() const { return end_grace_; }
  // For a cluster. They check a slot, a server and a shard for lost data.
  const std::string& open_slot_text() const { return open_slot_; }
  const std::string& meet_text() const { return meet_; }
  const std::string& check_shard_text() const { return check_shard_; }
  // Renews or takes over one hold whose slot is migrating.
  const std::string& renew_migrating_text() const { return renew_migrating_; }

 private:
  struct Entry {
    std::string text;
    std::string sha;
  };
  const Entry& At(Script script) const { return entries_.at(static_cast<size_t>(script)); }

  const absl::Duration max_lease_;
  const int database_;
  const std::string node_;
  const bool unprefixed_;  // see scripts/lib/redisson.lua
  bool sharded_ = false;
  bool knows_greater_ = false;
  std::array<Entry, kAllScripts.size()> entries_;
  std::string open_;
  std::string await_roster_;
  std::string end_grace_;
  std::string open_slot_;
  std::string meet_;
  std::string check_shard_;
  std::string renew_migrating_;
};

}  // namespace holdfast::redis
