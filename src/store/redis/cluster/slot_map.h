// SPDX-License-Identifier: Apache-2.0
//
// Parses what the servers of a cluster report about hash slots: the slot map, migrations, and
// redirections. It does no I/O.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/clock.h"
#include "src/store/redis/net/redis_url.h"

struct redisReply;

namespace holdfast::redis {

// A node's id in the cluster, and its address.
struct NodePlace {
  std::string id;
  RedisAddress address;

  friend bool operator==(const NodePlace&, const NodePlace&) = default;
};

struct SlotMap {
  struct Range {
    int first = 0;
    int last = 0;
    NodePlace primary;
  };
  std::vector<Range> ranges;
  std::vector<RedisAddress> replicas;  // they can be asked for the map too
  BootTime asked_at = {};              // the map is no older
};

// Parses the response to CLUSTER SLOTS; false if it is malformed. A server that does not know its
// own host is at that of `asked`.
bool ParseSlotMap(const redisReply& reply, const RedisAddress& asked, SlotMap* map);

// A slot that a node has opened for a migration, and not closed yet.
struct Migration {
  int slot = 0;
  bool leaves = false;  // the node is the source; otherwise it imports the slot
  NodePlace target;     // if it leaves; without an id if the node does not list it

  friend bool operator==(const Migration&, const Migration&) = default;
};
// The open slots of the node that sent this response to CLUSTER NODES.
std::vector<Migration> ParseMigrations(absl::string_view nodes);

// What the same response says about the chance that the node is being replaced.
struct Contacts {
  size_t replicas = 0;  // its own, dead or alive
  // Since when a majority of the primaries has left its pings unanswered, in ms since 1970.
  std::optional<int64_t> unanswered_since;
};
Contacts ParseContacts(absl::string_view nodes);

// Why a cluster's node did not run a call.
struct SlotTrouble {
  enum class Kind {
    kNone,       // it did, or for another reason
    kElsewhere,  // the slot is at `to`
    kMoving,     // the slot is migrating, and some of the call's keys are missing; maybe at `to`
    kDown,       // no server has the slot, or this one is partitioned from the others
  };
  Kind kind = Kind::kNone;
  RedisAddress to;
};
SlotTrouble ReadSlotTrouble(absl::string_view error);

}  // namespace holdfast::redis
