// SPDX-License-Identifier: Apache-2.0
//
// What every call needs, whichever API it came through.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/access/access_control.h"
#include "server/codec/news_bytes.h"
#include "server/config/connection_limits.h"
#include "server/front/bulk_thread.h"
#include "server/front/connection.h"
#include "server/loop/engine_loop.h"
#include "server/session/handshake.h"
#include "src/base/clock.h"
#include "src/base/limits.h"

namespace holdfast::server {

class Connections;
class Doctor;
class StoreIdentity;

// Outlives the calls; unchanged while they run.
struct Front : HandshakeOptions {
  EngineLoop* loop;
  const Clock* clock;
  Connections* connections;  // server/grpc/connections.h
  BulkThread* bulk;
  NewsBytes* news;
  IdSource* ids;                                             // thread-safe
  size_t max_unsent_bytes = limits::kDefaultMaxUnsentBytes;  // of one stream
  size_t max_calls_per_connection = limits::kDefaultMaxCallsPerConnection;
  // Begins the shutdown that SIGTERM begins; may be called again, by any thread. nullopt: with the
  // daemon's own limit.
  std::function<void(std::optional<absl::Duration> limit)> drain = nullptr;
  AccessControl* access = nullptr;
  Doctor* doctor = nullptr;  // server/diagnosis/doctor.h
  std::string host = {};     // this machine's or pod's name
  const StoreIdentity* store = nullptr;
  const WallClock* wall_clock = nullptr;
};

// Answers stay well below the 4 MiB that gRPC's clients accept by default.
inline constexpr size_t kMaxAnswerBytes = 1 << 20;

// The head of the one command of a call, received now. `principal` is the call's.
engine::CommandHead HeadFor(const Front& front, const Connection& connection,
                            const Principal& principal, uint64_t channel);

// The queue into the engine is full.
absl::Status QueueFull();

}  // namespace holdfast::server
