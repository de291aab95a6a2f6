// SPDX-License-Identifier: Apache-2.0
//
// What the kernel can prove about a client on a direct connection, which means that client and
// daemon are on one Linux host. With such proof the engine can release a dead client's locks at
// once, instead of waiting for its TTL. The server implements this with system calls, and the
// simulator with its own processes.
#pragma once

#include "src/base/clock.h"

namespace holdfast::engine {

// Neither method blocks. False means "no proof yet", so the engine asks again later.
class DirectPeer {
 public:
  virtual ~DirectPeer() = default;

  // Whether the client's process has ended.
  virtual bool HasExited() const = 0;
  // Whether the client cannot have seen the stream break before `time`, which has passed.
  virtual bool WasConnectedAt(BootTime time) const = 0;
};

}  // namespace holdfast::engine
