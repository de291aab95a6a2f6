// SPDX-License-Identifier: Apache-2.0
//
// Carries out inspections and listings: it reads one key with up to limits::kMaxHoldersInReport
// holders, or one page of keys. A script blocks the server, so a large result is read in several
// bounded calls.
#pragma once

#include <memory>

#include "src/store/redis/requests/batcher.h"
#include "src/store/redis/requests/responder.h"

namespace holdfast::redis {

class Inspector {
 public:
  // Everything outlives it.
  Inspector(Connection* connection, const KeyLayout& layout, Batcher* batcher, Responder* responder)
      : connection_(*connection), layout_(layout), batcher_(*batcher), responder_(*responder) {}

  void Inspect(StoreRequest request);  // an InspectOp
  void List(StoreRequest request);     // a ListOp
  // The response to a Script::kInspect call.
  void OnReply(std::unique_ptr<Command> command, const redisReply& reply);

 private:
  // The SCANs for one page. `command` collects their keys, and has the cursor.
  struct Listing {
    std::unique_ptr<Command> command;
    size_t count;  // the COUNT of the next SCAN
    size_t scans;  // how many SCANs this page has taken
  };

  void Scan(const std::shared_ptr<Listing>& listing);
  void OnScanned(const std::shared_ptr<Listing>& listing, const redisReply& reply);
  void OnKeys(std::unique_ptr<Command> command, const redisReply& rows);
  void OnHolders(std::unique_ptr<Command> command, const redisReply& row);

  Connection& connection_;
  const KeyLayout& layout_;
  Batcher& batcher_;
  Responder& responder_;
};

}  // namespace holdfast::redis
