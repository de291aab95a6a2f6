// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/client_publisher.h"

#include <utility>

namespace holdfast::server {
namespace {

constexpr absl::Duration kClientSweepInterval = absl::Seconds(5);
constexpr absl::Duration kClientRefreshInterval = absl::Minutes(5);
// Together they bound the entries that callers can leave in the store.
constexpr size_t kMaxCallers = 1000;
constexpr absl::Duration kCallerMemory = absl::Minutes(1);
constexpr size_t kMaxClientWrites = 32;  // in flight

// A session can outlive its last refresh by that long without a stream.
static_assert(limits::kMaxReconnectGrace < kKeepClient && limits::kMaxTtl < kKeepClient);

}  // namespace

ClientPublisher::ClientPublisher(const FleetContext* context)
    : context_(*context), sweep_timer_(context->loop, [this] { Sweep(); }) {}

void ClientPublisher::AddSession(const SharedText& session_id, engine::ClientPtr client) {
  if (records_.size() >= Directory::kMaxEntries && !records_.contains(session_id)) return;
  Record& record = records_[session_id];
  record.client = std::move(client);
  record.ended = false;
  MarkDue(session_id, record);
}

void ClientPublisher::AddCaller(const engine::ClientPtr& client) {
  if (callers_ >= kMaxCallers && !records_.contains(client->id)) return;
  const auto [known, is_new] = records_.try_emplace(client->id);
  Record& record = known->second;
  if (is_new) {
    ++callers_;
    record.client = client;
  }
  record.called_at = context_.clock.Now();
  if (record.refresh_at <= record.called_at) MarkDue(client->id, record);
}

void ClientPublisher::Republish() {
  for (auto& [id, record] : records_) record.refresh_at = BootTime();
  due_.clear();
  Sweep();
}

void ClientPublisher::MarkDue(const SharedText& id, Record& record) {
  if (!std::exchange(record.refresh_at, BootTime::Infinite()).is_infinite()) due_.push_back(id);
  if (!sweep_timer_.active()) sweep_timer_.Start(kClientSweepInterval);
}

void ClientPublisher::SendDue() {
  using Kind = Directory::Change::Kind;
  while (!due_.empty() && writing_ < kMaxClientWrites) {
    const SharedText id = std::move(due_.front());
    due_.pop_front();
    Record& record = records_.at(id);
    record.refresh_at = context_.clock.Now() + kClientRefreshInterval;
    // A removal spares the entry of a daemon that the session has moved to, whose value differs.
    Directory::Change change{.kind = record.ended ? Kind::kRemove : Kind::kPut,
                             .table = Directory::Table::kClients,
                             .name = std::string(id),
                             .value = EncodeClient(*record.client),
                             .keep = kKeepClient};
    if (record.ended) records_.erase(id);
    ++writing_;
    context_.directory.Write(std::move(change), [this, id](const absl::Status& status) {
      --writing_;
      const auto failed = status.ok() ? records_.end() : records_.find(id);
      if (failed == records_.end() || failed->second.refresh_at.is_infinite()) return;
      failed->second.refresh_at = BootTime();  // the next sweep tries again
    });
  }
}

void ClientPublisher::Sweep() {
  const BootTime now = context_.clock.Now();
  for (auto it = records_.begin(); it != records_.end();) {
    const auto current = it++;
    if (Review(current->first, current->second, now)) continue;
    --callers_;
    records_.erase(current);
  }
  if (!records_.empty()) sweep_timer_.Start(kClientSweepInterval);
}

bool ClientPublisher::Review(const SharedText& id, Record& record, BootTime now) {
  if (record.refresh_at.is_infinite()) return true;
  bool due = record.refresh_at <= now;
  if (record.is_session()) {
    const std::optional<engine::SessionPresence> session = context_.engine.FindSession(id);
    // A drain can leave a session's holds to their leases, and they still need its entry.
    record.ended = !session.has_value() && !context_.engine.status().draining;
    due = record.ended || (due && session.has_value() && session->connected);
  } else if (now - record.called_at > kCallerMemory) {
    return false;
  }
  if (due) MarkDue(id, record);
  return true;
}

}  // namespace holdfast::server
