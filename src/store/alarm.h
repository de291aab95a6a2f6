// SPDX-License-Identifier: Apache-2.0
//
// A clock that wakes: libuv's in a daemon, the test's own in a test.
#pragma once

#include <functional>
#include <memory>

#include "absl/time/time.h"

namespace holdfast {

class Alarm {
 public:
  virtual ~Alarm() = default;
  // Rings once, so long from now. Replaces what was set before.
  virtual void Set(absl::Duration after) = 0;
};

// Makes one that calls `ring`.
using MakeAlarm = std::function<std::unique_ptr<Alarm>(std::function<void()> ring)>;

}  // namespace holdfast
