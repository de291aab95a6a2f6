// SPDX-License-Identifier: Apache-2.0
//
// LockService.Hold and ReleaseHold: the gRPC encoding of server/hold.
#pragma once

#include <memory>
#include <thread>

#include "server/front/call_loop.h"
#include "server/front/front.h"
#include "server/hold/hold_call.h"
#include "server/rpc/server_call.h"

namespace holdfast::server {

// Runs the calls on a thread of its own, which has their timers. The engine delivers events to it,
// so destroy it only after the engine's loop has stopped.
class HoldRpcs {
 public:
  // `front` outlives it.
  explicit HoldRpcs(const Front& front);
  ~HoldRpcs();
  HoldRpcs(const HoldRpcs&) = delete;
  HoldRpcs& operator=(const HoldRpcs&) = delete;

  // Each serves one call that has been admitted. Called on gRPC's thread.
  void Hold(std::unique_ptr<WriterTransport> transport);
  void Release(std::unique_ptr<UnaryTransport> transport);

 private:
  const Front& front_;
  CallLoop loop_;
  // Used only on `thread_`.
  HoldsByOwner holds_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace holdfast::server
