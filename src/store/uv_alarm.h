// SPDX-License-Identifier: Apache-2.0
//
// Alarms on a libuv loop.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "src/store/alarm.h"
#include "src/store/uv_timer.h"

namespace holdfast {

class UvAlarm final : public Alarm {
 public:
  UvAlarm(uv_loop_t* loop, std::function<void()> ring) : timer_(loop, std::move(ring)) {}

  // libuv runs a timer that is restarted with a delay of 0 again before it polls for I/O.
  void Set(absl::Duration after) override { timer_.Start(std::max(after, absl::Milliseconds(1))); }

 private:
  UvTimer timer_;
};

// `loop` must outlive the alarms, and run once more after they are destroyed.
inline MakeAlarm UvAlarms(uv_loop_t* loop) {
  return [loop](std::function<void()> ring) {
    return std::make_unique<UvAlarm>(loop, std::move(ring));
  };
}

}  // namespace holdfast
