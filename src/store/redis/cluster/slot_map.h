// SPDX-License-Identifier: Apache-2.0
//
// What the servers of a cluster say about hash slots: the whole map, and why one does not carry out
// a call. Pure.
#pragma once

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/store/redis/net/redis_url.h"

struct redisReply;

namespace holdfast::redis {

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
  std::vector<RedisAddress> replicas;  // who can be asked, too
};

// The answer to CLUSTER SLOTS; false where it is none. A server that does not know by which address
// it is reached is at `asked`.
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

// Why a call was not carried out at all.
struct SlotTrouble {
  enum class Kind {
    kNone,       // it was, or the reason is another
    kElsewhere,  // the slot is at `to`
    kMoving,     // the slot is being moved, and not all that the call needs is here; maybe at `to`
    kDown,       // no server has the slot, or this one has lost the others
  };
  Kind kind = Kind::kNone;
  RedisAddress to;
};
SlotTrouble ReadSlotTrouble(absl::string_view error);

}  // namespace holdfast::redis
