// SPDX-License-Identifier: Apache-2.0
//
// The entry of this life of the daemon in the registry that lies with the data
// (registry.lua): written again and again while it is connected, until it has found its way
// to the replicas, and faster while a grace period may end early.
//
// Everything happens on the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "src/base/clock.h"
#include "src/store/beat_timer.h"
#include "src/store/redis/failover/standing.h"
#include "src/store/redis/net/connection.h"

namespace holdfast::redis {

class Registration {
 public:
  struct Host {
    std::function<void()> write;    // sends registry.lua behind all that was sent before
    std::function<void()> changed;  // grants may count from now on
  };

  // All but `host` outlive it.
  Registration(absl::Duration max_lease, uint64_t life, Connection* connection, uv_loop_t* loop,
               const Clock& clock, Host host);

  // The name of this instance in the registry: a random id, a colon, and its max lease in ms.
  const std::string& life() const { return life_; }
  const Standing& standing() const { return standing_; }

  // The server has written the entry, by a call that was sent then. `early`: a grace runs that may
  // end early.
  void OnWritten(const Standing::Entry& entry, bool early, BootTime sent);
  void OnDisconnected();

  // What was held when the data was lost stands there again, but for leases that nobody can put
  // back: they end by then.
  void Reclaimed(std::string marker, BootTime rest_ends);
  // Whether that may be said at the server with this marker.
  bool HasReclaimed(const std::string& marker) const {
    return marker == reclaimed_ && clock_.Now() >= rest_ends_;
  }

  // The last reset of the replica list that this daemon has decided on under the current marker; 0
  // if there is none. Data that lacks it must not end a grace period early.
  int64_t reset() const { return reset_; }

 private:
  absl::Duration Interval() const;
  void OnBeat();
  void OnTimer();
  void AskReplicas();
  void Arm();

  const absl::Duration max_lease_;
  const std::string life_;
  Connection& connection_;
  const Clock& clock_;
  const Host host_;
  BeatTimer beat_timer_;
  UvTimer timer_;
  Standing standing_;
  int64_t reset_ = 0;
  bool told_ = false;                           // that grants count
  BootTime next_write_ = BootTime::Infinite();  // beside the regular ones
  std::string reclaimed_;
  BootTime rest_ends_;
};

}  // namespace holdfast::redis
