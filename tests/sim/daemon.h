// SPDX-License-Identifier: Apache-2.0
//
// One run of a daemon: the real engine on a store, and a real handshake for each session stream.
//
// It checks that each response has a request, that no wait exceeds its timeout, that nothing is
// renewed for a client that has been silent for its TTL, and that the engine's records and loss
// counters are consistent. It passes on to the checker each loss that it reports.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "server/session/handshake.h"
#include "src/engine/engine.h"
#include "tests/sim/checker.h"
#include "tests/sim/promises.h"
#include "tests/sim/queue_checks.h"

namespace holdfast::sim {

class Daemon;

// Null unless the event is a reply with this result.
template <typename Result>
const Result* ResultOf(const engine::Event& event) {
  const auto* const reply = std::get_if<engine::Reply>(&event.body);
  return reply != nullptr ? std::get_if<Result>(&reply->result) : nullptr;
}

struct DaemonOptions {
  engine::EngineOptions engine;
  double drift = kUsualDrift;
  bool behind_proxy = false;
  bool tiny_window = false;     // at most two store requests are in flight
  bool partial_stalls = false;  // the limits on requests in flight are lifted now and then
  // The engine's consistency check costs more than a loop iteration.
  uint64_t iterations_per_check = 8;
  Nanos wait_slack = 0;  // how long a slow store may delay a grant beyond its wait
  Promises* promises = nullptr;
};

// The daemon's end of a session stream, in place of server::SessionStream.
class ServerStream final : private server::HandshakeHost, private engine::DirectPeer {
 public:
  // These run in the client's process.
  struct Listener {
    std::function<void(v1::SessionResponse&)> on_message;
    std::function<void(const absl::Status&)> on_status;
  };

  ServerStream(Daemon* daemon, uint64_t channel, Connection* connection, Listener listener);

  // For the client. Without a message, it half-closes the stream.
  void Send(std::optional<v1::SessionRequest> message);
  void Deliver(absl::Span<engine::Event> events);

 private:
  IdSource& Ids() override;
  int64_t UnixMillis() const override;
  bool HasPolicy() const override;
  std::string StoreId() const override { return "store"; }
  bool IsSameStore(absl::string_view id) const override { return id == StoreId(); }
  std::shared_ptr<const DirectPeer> WatchProcess(const v1::ClientProcess& process) override;
  void DescribeClient(engine::OpenSession& /*open*/) override {}
  bool HasExited() const override { return !connection_.client.process->alive(); }
  bool WasConnectedAt(BootTime /*time*/) const override {
    return !connection_.broken() && !finished_ && !handshake_.channel_closed();
  }

  void Read();
  void OnBreak();
  void Apply(server::Handshake::Effects effects);

  Daemon& daemon_;
  const uint64_t channel_;
  Connection& connection_;
  const Listener listener_;
  server::Handshake handshake_;
  std::deque<std::optional<v1::SessionRequest>> unread_;
  bool finished_ = false;
};

class Daemon final : private StoreListener {
 public:
  using OnReply = std::function<void(const engine::Event&)>;

  Daemon(World* world, const DaemonOptions& options, Backend* backend, Link* store_link,
         Checker* checker, size_t number);

  // The stream lives as long as this object.
  ServerStream& Accept(Connection& connection, ServerStream::Listener listener);
  // A unary call. It sets the command's head. `on_reply` runs in the client's process.
  void Call(Connection& connection, engine::Command command, OnReply on_reply);

  void Kill();
  void Freeze(Nanos time);
  // It exits up to `exit_delay` after the drain is done, as if other clients had kept it busy.
  void Drain(absl::Duration limit, Nanos exit_delay);
  void SetPolicy(std::shared_ptr<const engine::AccessPolicy> policy);

  const std::string& name() const { return name_; }
  const Process& process() const { return process_; }
  const engine::Engine& engine() const { return engine_; }
  // Whether it has sent a release of the hold to the store.
  bool HasReleased(const std::string& hold_id) const { return released_.contains(hold_id); }
  void CheckLossCounters();

 private:
  friend class ServerStream;

  struct Channel {
    Connection* connection = nullptr;
    ServerStream* stream = nullptr;  // null: a unary call
    OnReply on_reply = nullptr;
    std::string session = {};
    Nanos lifetime = 0;  // of its session after a ping; 0: unlimited
    bool has_grace = false;
    bool resumes = false;
  };
  // A command that awaits its response. In true time.
  struct Awaited {
    Nanos since = 0;
    Nanos wait = 0;
  };

  void OnStoreReply(StoreReply reply) override;
  void OnStoreEvent(StoreEvent event) override;
  void Handle(engine::Command command);
  void Iterate();
  void Submit(StoreRequest request);
  void Deliver(engine::Event& event);
  void NoteAlive(const Channel& channel);
  void CheckResponse(const engine::Event& event);
  void ReportLoss(const std::string& hold_id, int64_t token, LossReason reason,
                  const char* to_whom);
  void ReportIncidents();

  World& world_;
  const DaemonOptions& options_;
  Checker& checker_;
  const std::string name_;
  const server::HandshakeOptions handshake_options_;
  Process process_;
  SeededIds ids_;
  engine::Engine engine_;
  QueueChecks queue_checks_{&checker_, /*checks_order=*/options_.promises != nullptr};
  const std::unique_ptr<Store> store_;
  const std::unique_ptr<Alarm> alarm_;
  std::deque<Channel> channels_;  // channel 1 is the first
  std::deque<ServerStream> streams_;
  Nanos exit_delay_ = 0;

  std::map<std::pair<uint64_t, uint64_t>, Awaited> awaited_;  // by channel and request id
  std::set<std::string> tries_;  // the command ids that have arrived without a wait
  std::map<std::string, Nanos> renewable_until_;  // by session
  std::map<uint64_t, std::pair<std::string, Nanos>>
      requests_;  // their holds, and when they were sent
  std::set<std::string> released_;
  uint64_t iterations_ = 0;
  uint64_t store_replies_ = 0;
  uint64_t incidents_seen_ = 0;
  uint64_t losses_seen_ = 0;
};

}  // namespace holdfast::sim
