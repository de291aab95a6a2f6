// SPDX-License-Identifier: Apache-2.0
#include "server/http/health.h"

#include <utility>

#include "server/http/responses.h"
#include "server/loop/loop_snapshot.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// A grace period is no failure: it affects all daemons at once, and holders must reach one to
// renew. The caller is not authenticated, so the store's own error is left out.
absl::Status HealthOf(const LoopSnapshot& loop) {
  if (loop.status.draining) return Fail(Reason::kDraining, "", "the daemon is shutting down");
  if (!loop.status.store_up) return Fail(Reason::kStoreUnreachable, "", "the store is unreachable");
  if (loop.store_refusing) return Fail(Reason::kStoreRefused, "", "the store refuses writes");
  return absl::OkStatus();
}

}  // namespace

void HttpHealth::Check(HttpClient& client) {
  waiting_.insert(&client);
  client.Defer(/*cancellable=*/false, [this, &client] { waiting_.erase(&client); });
  if (std::exchange(asking_, true)) return;
  engine_.Snapshot([this](const LoopSnapshot& snapshot) {
    loop_.Post([this, health = HealthOf(snapshot)] { Answer(health); });
  });
}

void HttpHealth::Answer(const absl::Status& health) {
  asking_ = false;
  const HttpResponse response = health.ok() ? HealthyResponse() : Problem(503, health);
  for (HttpClient* const client : std::exchange(waiting_, {})) client->Respond(response);
}

}  // namespace holdfast::server
