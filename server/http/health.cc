// SPDX-License-Identifier: Apache-2.0
#include "server/http/health.h"

#include <utility>

#include "server/http/responses.h"
#include "server/loop/loop_snapshot.h"
#include "server/loop/routable.h"

namespace holdfast::server {

void HttpHealth::Check(HttpClient& client) {
  waiting_.insert(&client);
  client.Defer(/*cancellable=*/false, [this, &client] { waiting_.erase(&client); });
  if (std::exchange(asking_, true)) return;
  engine_.Snapshot([this](const LoopSnapshot& snapshot) {
    const absl::Status health =
        CheckRoutable(snapshot.status, snapshot.store_silent, snapshot.store_refusing);
    loop_.Post([this, health] { Answer(health); });
  });
}

void HttpHealth::Answer(const absl::Status& health) {
  asking_ = false;
  const HttpResponse response = health.ok() ? HealthyResponse() : Problem(503, health);
  for (HttpClient* const client : std::exchange(waiting_, {})) client->Respond(response);
}

}  // namespace holdfast::server
