// SPDX-License-Identifier: Apache-2.0
//
// The timer of a heartbeat. All heartbeats of a process count their intervals from one moment, so
// those that are due together run in one iteration of the loop and can share a round trip. That
// moment differs between processes, so the daemons on a machine do not write all at once.
#pragma once

#include <uv.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>

#include "absl/time/time.h"
#include "src/store/uv_timer.h"

namespace holdfast {

class BeatTimer : public UvTimer {
 public:
  BeatTimer(uv_loop_t* loop, std::function<void()> fn)
      : UvTimer(loop, std::move(fn)), loop_(loop) {}

  // Fires once, at the next multiple of `interval`. That is never later than after Start().
  void StartAligned(absl::Duration interval) {
    static const uint64_t kOrigin = uv_now(loop_);
    const auto period =
        static_cast<uint64_t>(std::max<int64_t>(absl::ToInt64Milliseconds(interval), 1));
    Start(absl::Milliseconds(period - (uv_now(loop_) - kOrigin) % period));
  }

 private:
  uv_loop_t* const loop_;
};

}  // namespace holdfast
