// SPDX-License-Identifier: Apache-2.0
//
// A client with a resumable session. It follows the protocol as the C++ library does, and computes
// its validity with that library's code.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include "tests/sim/fleet/workload.h"

namespace holdfast::sim::fleet {

class SessionClient final : public Holder {
 public:
  SessionClient(const Workload* workload, size_t number, Clients kind);

  const engine::Grant* ValidGrant(int key) override;

  // Leaves its stream, and resumes at any daemon after `away`. The old daemon notices after
  // `unnoticed`.
  void Move(Nanos away, Nanos unnoticed = 0);
  // The same, after an attempt that it abandons and that reaches a daemon `late`.
  void MoveAfterAbandonedAttempt(Nanos late);
  // Leaves its stream, has its holds ended for this reason, and resumes.
  void MoveWhileRevoked(LossReason reason);
  void StallStream(Nanos time);
  // Its process is killed, and a new one starts.
  void Crash();
  // Its process ends for good.
  void Exit();
  Node* node() const { return open_ ? &stream_->node() : nullptr; }

 private:
  struct Peer final : engine::DirectPeer {
    bool HasExited() const override { return *exited; }
    bool WasConnectedAt(BootTime /*time*/) const override { return !broken; }
    std::shared_ptr<bool> exited;
    bool broken = false;
  };

  struct Lock {
    engine::Acquire request;
    engine::Grant grant;
    std::optional<client::HoldValidity> validity;  // nullopt: the client does not rely on it
    BootTime granted;
    BootTime max_hold_near = BootTime::Infinite();
    BootTime max_hold_end = BootTime::Infinite();
    Nanos work_until = 0;
    uint32_t count = 0;  // acquires that are not released yet
    bool known = false;  // a resume names it
    // The command in flight for this key.
    std::optional<engine::Command> pending;
    uint64_t pending_id = 0;
    BootTime sent;
  };

  void Connect(Nanos delay);
  void Disconnect(Nanos unnoticed);
  void EndSession();
  void RelyOnLeases(const char* event);
  engine::KnownHold Describe(const Lock& lock) const;
  void OnEvent(const engine::Event& event);
  void OnDraining();
  void OnDetached();
  void CrashWhileDetached();
  void OnOpened(const engine::SessionOpened& opened);
  void OnReply(int key, const engine::Reply& reply);
  void OnPong(const engine::Pong& pong);
  void OnLost(const engine::Lost& lost);
  void Lose(Lock& lock, LossReason reason);
  void Ping();
  void SchedulePing();
  void Work();
  void Feed(int key);
  void Act(int key);
  template <typename Command>
  void Send(Lock& lock, Command command);

  const Workload& workload_;
  World& world_;
  const DriftingClock clock_;
  const std::string name_;
  const bool confirms_at_once_;  // released clients wait until their next ping is due
  const Clients kind_;
  const bool local_;  // most of its connections are direct
  const absl::Duration ttl_;
  std::shared_ptr<bool> exited_ = std::make_shared<bool>(false);
  uint64_t last_id_ = 0;
  std::array<Lock, kKeys> locks_;

  SharedText session_id_;
  std::optional<client::SessionValidity> session_;  // nullopt: the next stream opens a new one
  uint64_t secret_epoch_ = 0;
  uint64_t offered_epoch_ = 0;

  Node* last_node_ = nullptr;  // that sent the latest `opened`
  Stream* stream_ = nullptr;
  std::shared_ptr<Peer> peer_;  // null: the stream is not direct
  uint64_t attempt_ = 0;        // events and timers of other attempts are ignored
  bool open_ = false;
  bool detaching_ = false;  // it has sent Detach on this stream
  bool detached_ = false;   // until a resume is accepted
  BootTime open_sent_;
  BootTime last_ping_;
  uint64_t ping_timer_ = 0;
  std::map<uint64_t, BootTime> pings_;
  std::optional<absl::Duration> valid_for_;
};

}  // namespace holdfast::sim::fleet
