// SPDX-License-Identifier: Apache-2.0
//
// Does the I/O for Recovery, the state machine of the failover protocol (recovery.h, which defines
// the terms used here). On one connection, it runs the machine's timers, calls open.lua and
// registry.lua, and turns their responses into the machine's events. It decides nothing, so that
// all decisions can be tested without a server.
//
// Everything happens on the loop's thread.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "src/store/beat_timer.h"
#include "src/store/redis/failover/effect_queue.h"
#include "src/store/redis/failover/handshake.h"
#include "src/store/redis/failover/recovery.h"
#include "src/store/redis/failover/server_clock.h"
#include "src/store/redis/scripting/pipeline.h"

namespace holdfast::redis {

class RecoveryDriver {
 public:
  // All of these outlive the driver.
  struct Parts {
    Recovery& recovery;
    Connection& connection;
    Handshake& handshake;
    const KeyLayout& layout;
    const ScriptSet& scripts;
    ServerClock& server_clock;
    const Clock& clock;
    LogFunction log;
    // Notes a fencing token of another daemon, and returns the greatest that this one knows.
    std::function<int64_t(int64_t)> note_token;
  };

  // `apply` gets the effects that a single primary and a cluster's shard carry out differently: all
  // but SetTimer, ReadReplicas, AwaitRoster and Warn.
  RecoveryDriver(Parts parts, uv_loop_t* loop, std::function<void(Recovery::Effect&)> apply);

  // Takes the result of any event of the machine.
  void Apply(Recovery::Effects effects) { effects_.Apply(std::move(effects)); }

  // Facts for open.lua that other parts of the store collect.
  struct Observed {
    int64_t token = 0;  // the greatest fencing token that was granted; no later one will be smaller
    std::optional<int64_t> epoch = std::nullopt;  // the sentinels' configuration epoch
    bool replica_may_lag = false;                 // as in Acknowledgements
  };
  // Opens the marker, after each handshake. `done` gets the server's response, if there is one. If
  // the server cannot be used, the connection is broken first.
  void Open(const Observed& observed, std::function<void(const redisReply&)> done);
  // Signs off, and stops the timers.
  void Stop();
  // Ends the grace period, because an operator has vouched that no lost lock is in use.
  void EndGrace();

  // These encode a call of registry.lua, and read its response.
  void EncodeEntry(absl::string_view head, absl::string_view script, RespWriter* out) const;
  Pipeline::Verdict OnEntryWritten(const redisReply& reply, BootTime sent);

 private:
  void ApplyOne(Recovery::Effect& effect);
  BeatTimer MakeTimer(uv_loop_t* loop, Recovery::Timer timer);
  void OnOpened(const redisReply& reply, BootTime sent);
  void ReadReplicas();
  void AwaitRoster();
  // `row` is a valid roster_row.
  RosterDuty::Status ReadRoster(const redisReply& row, bool in_grace) const;

  const Parts parts_;
  const std::function<void(Recovery::Effect&)> apply_;
  EffectQueue<Recovery::Effect> effects_;
  uint64_t roster_turn_ = 0;
  std::array<BeatTimer, 4> timers_;  // by Recovery::Timer
};

}  // namespace holdfast::redis
