// SPDX-License-Identifier: Apache-2.0
//
// GET /v1/health, for load balancers.
#pragma once

#include "absl/container/flat_hash_set.h"
#include "server/front/call_loop.h"
#include "server/http/client.h"
#include "server/loop/engine_loop.h"

namespace holdfast::server {

// Used only on the HTTP thread. The engine's loop is asked one question at a time, however many
// clients check, and a loop that has stalled leaves them without a response.
class HttpHealth {
 public:
  HttpHealth(EngineLoop* engine, CallLoop* loop) : engine_(*engine), loop_(*loop) {}

  void Check(HttpClient& client);

 private:
  void Answer(const absl::Status& health);

  EngineLoop& engine_;
  CallLoop& loop_;
  absl::flat_hash_set<HttpClient*> waiting_;
  bool asking_ = false;
};

}  // namespace holdfast::server
