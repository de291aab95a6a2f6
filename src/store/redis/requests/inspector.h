// SPDX-License-Identifier: Apache-2.0
//
// Reads keys: one key with all its holders, or one page of a listing. Each takes as many bounded
// script calls as it needs.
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
  void OnScanned(StoreRequest request, const redisReply& reply);
  void OnKeys(std::unique_ptr<Command> command, const redisReply& rows);
  void OnHolders(std::unique_ptr<Command> command, const redisReply& row);

  Connection& connection_;
  const KeyLayout& layout_;
  Batcher& batcher_;
  Responder& responder_;
};

}  // namespace holdfast::redis
