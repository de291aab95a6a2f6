// SPDX-License-Identifier: Apache-2.0
#include "server/codec/event_size.h"

#include <variant>
#include <vector>

namespace holdfast::server {
namespace {

constexpr size_t kFields = 64;  // numbers, durations and lengths of one message

size_t BytesOf(const KeyName& name) { return name.ns.size() + name.key.size(); }

size_t BytesOf(const std::vector<HolderState>& holders) {
  size_t bytes = 0;
  for (const HolderState& holder : holders) {
    bytes += sizeof(holder) + kFields + holder.note.size() + holder.owner.size();
  }
  return bytes;
}

size_t BytesOf(const engine::ClientPtr& client) {
  if (client == nullptr) return 0;
  return kFields + 2 * (client->name.size() + client->peer.size()) + client->host.size() +
         client->principal.size() + client->daemon_host.size();
}

size_t BytesOf(const engine::NotAcquired& answer) {
  size_t bytes = BytesOf(answer.holders);
  for (const engine::ClientPtr& client : answer.clients) bytes += BytesOf(client);
  for (const engine::CycleStep& step : answer.cycle) {
    bytes += sizeof(step) + kFields + BytesOf(step.name) + step.owner.size() + step.note.size();
  }
  return bytes;
}

size_t BytesOf(const engine::Grant& grant) {
  return sizeof(grant) + kFields + BytesOf(grant.name) + grant.owner.size();
}

size_t BytesOf(const engine::InspectAnswer& key) {
  size_t bytes = sizeof(key) + kFields + BytesOf(key.report.name) + BytesOf(key.report.holders);
  for (const engine::WaiterInLine& waiter : key.waiters) {
    bytes += sizeof(waiter) + kFields + waiter.daemon.size() + waiter.owner.size() +
             waiter.note.size() + BytesOf(waiter.client);
  }
  for (const engine::ClientPtr& client : key.clients) bytes += BytesOf(client);
  if (key.history == nullptr) return bytes;
  for (const engine::HistoryEvent& event : key.history->events) {
    bytes +=
        sizeof(event) + kFields + event.note.size() + event.actor.size() + BytesOf(event.client);
  }
  return bytes;
}

size_t BytesOf(const engine::ListAnswer& page) {
  size_t bytes = 0;
  for (const engine::InspectAnswer& key : page.keys) bytes += BytesOf(key);
  return bytes;
}

size_t BytesOf(const engine::SessionsAnswer& page) {
  size_t bytes = 0;
  for (const engine::SessionState& session : page.sessions) {
    bytes += sizeof(session) + kFields + session.session_id.size() + session.client_name.size() +
             session.peer.size();
  }
  return bytes;
}

size_t BytesOf(const engine::Reply& reply) {
  if (const auto* page = std::get_if<engine::ListAnswer>(&reply.result)) return BytesOf(*page);
  if (const auto* key = std::get_if<engine::InspectAnswer>(&reply.result)) return BytesOf(*key);
  if (const auto* ended = std::get_if<engine::ForceAnswer>(&reply.result)) {
    return BytesOf(ended->forced.holders);
  }
  if (const auto* page = std::get_if<engine::SessionsAnswer>(&reply.result)) return BytesOf(*page);
  if (const auto* none = std::get_if<engine::NotAcquired>(&reply.result)) return BytesOf(*none);
  if (const auto* none = std::get_if<engine::NoneGranted>(&reply.result)) {
    return BytesOf(none->busy) + BytesOf(none->why);
  }
  if (const auto* grant = std::get_if<engine::Grant>(&reply.result)) return BytesOf(*grant);
  if (const auto* failed = std::get_if<absl::Status>(&reply.result)) {
    return failed->message().size();
  }
  size_t bytes = 0;
  if (const auto* all = std::get_if<engine::AllGranted>(&reply.result)) {
    for (const engine::Grant& grant : all->grants) bytes += BytesOf(grant);
  }
  return bytes;
}

size_t BytesOf(const KeyNews& news) {
  return sizeof(news) + kFields + BytesOf(news.name) + news.owner.size() + news.hold_id.size() +
         news.session.size() + news.note.size();
}

void LeaveOut(engine::NotAcquired& answer) {
  answer.holders = {};
  answer.clients = {};
  answer.cycle = {};
}

}  // namespace

size_t EstimatedBytes(const engine::Event& event) {
  size_t bytes = sizeof(event) + kFields;
  if (const auto* reply = std::get_if<engine::Reply>(&event.body)) {
    bytes += BytesOf(*reply);
  } else if (const auto* pong = std::get_if<engine::Pong>(&event.body)) {
    bytes += pong->classes.size() * sizeof(engine::LeaseClassValidity);
  } else if (const auto* lost = std::get_if<engine::Lost>(&event.body)) {
    bytes += BytesOf(lost->name) + lost->owner.size();
  } else if (const auto* contended = std::get_if<engine::Contended>(&event.body)) {
    bytes += BytesOf(contended->name);
  } else if (const auto* watched = std::get_if<engine::Watched>(&event.body)) {
    if (watched->news != nullptr) bytes += BytesOf(*watched->news);
  }
  return bytes;
}

void LeaveOutDetails(engine::Event& event) {
  auto* reply = std::get_if<engine::Reply>(&event.body);
  if (reply == nullptr) return;
  if (auto* none = std::get_if<engine::NotAcquired>(&reply->result)) LeaveOut(*none);
  if (auto* none = std::get_if<engine::NoneGranted>(&reply->result)) LeaveOut(none->why);
}

}  // namespace holdfast::server
