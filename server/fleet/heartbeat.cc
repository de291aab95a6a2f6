// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/heartbeat.h"

#include <utility>

#include "server/codec/convert.h"
#include "server/process/log.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kActiveInterval = absl::Seconds(2);
constexpr absl::Duration kIdleInterval = absl::Seconds(5);
constexpr absl::Duration kHeartbeatDelay = absl::Milliseconds(100);
// Enough for a sidecar. If it dies, the history of these keys can say so.
constexpr size_t kHoldsInHeartbeat = 8;
constexpr int kRefusalsUntilWarning = 3;

}  // namespace

Heartbeat::Heartbeat(const FleetContext* context, v1::DaemonInfo self)
    : context_(*context),
      started_(context->clock.Now()),
      self_(std::move(self)),
      timer_(context->loop, [this] { Beat(); }) {}

void Heartbeat::BeatSoon() {
  if (!stopped_) timer_.Start(kHeartbeatDelay);
}

void Heartbeat::set_admin_address(const std::string& address) {
  self_.set_admin_address(address);
  BeatSoon();
}

v1::DaemonInfo Heartbeat::Describe() const {
  const engine::EngineStatus status = context_.engine.status();
  v1::DaemonInfo info = self_;
  info.set_state(status.draining ? v1::DAEMON_STATE_DRAINING : v1::DAEMON_STATE_RUNNING);
  info.set_sessions(static_cast<uint32_t>(status.sessions));
  info.set_holds(static_cast<uint32_t>(status.holds));
  info.set_waiters(static_cast<uint32_t>(status.waiters));
  ToMessage(context_.clock.Now() - started_, *info.mutable_uptime());
  return info;
}

void Heartbeat::Beat() {
  if (writing_) return BeatSoon();
  idle_ = !std::exchange(active_, false);
  const absl::Duration interval = idle_ ? kIdleInterval : kActiveInterval;
  timer_.StartAligned(interval);
  writing_ = true;
  Write(Describe(), interval, [this](const absl::Status& status) { OnWritten(status); });
}

void Heartbeat::SignOff(Directory::OnDone done) {
  stopped_ = true;
  timer_.Stop();
  v1::DaemonInfo info = Describe();
  info.set_state(v1::DAEMON_STATE_STOPPED);
  Write(std::move(info), kIdleInterval, std::move(done));
}

void Heartbeat::Write(v1::DaemonInfo info, absl::Duration interval, Directory::OnDone done) {
  const DaemonRecord record{std::move(info), context_.engine.SomeHolds(kHoldsInHeartbeat)};
  context_.directory.Write({.table = Directory::Table::kDaemons,
                            .name = context_.daemon_id,
                            .value = EncodeDaemon(record, interval, context_.Now()),
                            .keep = kKeepDaemon},
                           std::move(done));
}

// An unreachable store has its own line in the log.
void Heartbeat::OnWritten(const absl::Status& status) {
  writing_ = false;
  if (status.ok()) refusals_ = 0;
  if (status.ok() || absl::IsUnavailable(status) || ++refusals_ != kRefusalsUntilWarning) return;
  LogWarn("the store refuses this daemon's heartbeats, so other daemons list it as dead",
          {{"detail", std::string(status.message())}});
}

}  // namespace holdfast::server
