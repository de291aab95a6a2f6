// SPDX-License-Identifier: Apache-2.0
#include "src/engine/engine.h"

#include <utility>

#include "src/engine/invariants.h"
#include "src/engine/router.h"

namespace holdfast::engine {

Engine::Engine(EngineOptions options, IdSource* ids)
    : router_(std::make_unique<Router>(std::move(options), ids)) {}

Engine::~Engine() = default;

void Engine::Handle(Command&& command, BootTime now) { router_->Handle(std::move(command), now); }

void Engine::OnStoreReply(StoreReply&& reply, BootTime now) {
  router_->OnStoreReply(std::move(reply), now);
}

void Engine::OnStoreEvent(const StoreEvent& event, BootTime now) {
  router_->OnStoreEvent(event, now);
}

void Engine::Advance(BootTime now) { router_->Advance(now); }

BootTime Engine::NextDeadline() const { return router_->NextDeadline(); }

Output Engine::TakeOutput() {
  Output out;
  TakeOutput(&out);
  return out;
}

void Engine::TakeOutput(Output* out) { router_->parts().outbox.TakeOutput(out); }

EngineStatus Engine::status() const {
  const Parts& parts = router_->parts();
  return EngineStatus{parts.turn.store_up,      parts.turn.grace_until,
                      parts.turn.draining,      parts.sessions.all().size(),
                      parts.holds.all().size(), parts.queue.all().size(),
                      parts.timers.is_behind()};
}

const Telemetry& Engine::telemetry() const { return router_->parts().turn.telemetry; }

std::optional<std::string> Engine::FindInconsistency() const {
  return engine::FindInconsistency(router_->parts());
}

}  // namespace holdfast::engine
