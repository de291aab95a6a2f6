// SPDX-License-Identifier: Apache-2.0
//
// A one-shot timer as an interface, so that tests and simulations can supply their own. The daemon
// uses uv_alarm.h.
#pragma once

#include <functional>
#include <memory>

#include "absl/time/time.h"

namespace holdfast {

class Alarm {
 public:
  virtual ~Alarm() = default;
  // Fires once after this time. Replaces any earlier setting.
  virtual void Set(absl::Duration after) = 0;
};

// Creates an alarm that calls `ring` when it fires.
using MakeAlarm = std::function<std::unique_ptr<Alarm>(std::function<void()> ring)>;

}  // namespace holdfast
