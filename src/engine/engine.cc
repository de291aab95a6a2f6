// SPDX-License-Identifier: Apache-2.0
#include "src/engine/engine.h"

#include <utility>

#include "src/engine/invariants.h"
#include "src/engine/records/hold_telemetry.h"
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

std::optional<SessionPresence> Engine::FindSession(const SharedText& session_id) const {
  const Session* const session = router_->parts().sessions.LatestNamed(session_id);
  if (session == nullptr) return std::nullopt;
  return SessionPresence{session->client, session->channel() != 0 && !session->ending()};
}

std::vector<KeyWaiters> Engine::LongestWaits(absl::Duration at_least, BootTime now) const {
  return router_->parts().inspection.LongestWaits(at_least, now);
}

std::vector<HistoryEvent> Engine::SomeHolds(size_t count) const {
  std::vector<HistoryEvent> grants;
  for (const auto& [id, hold] : router_->parts().holds.all()) {
    if (count-- == 0) break;
    if (hold->partial || hold->end_recorded) continue;
    grants.push_back(GrantEventOf(*hold));
    grants.back().client = hold->session->client;
  }
  return grants;
}

std::optional<std::string> Engine::FindInconsistency() const {
  return engine::FindInconsistency(router_->parts());
}

}  // namespace holdfast::engine
