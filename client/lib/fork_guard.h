// SPDX-License-Identifier: Apache-2.0
//
// A forked child has copies of its parent's clients and sockets, but none of their threads. It must
// not use or destroy them: that would release the parent's locks, or wait for a thread forever.
#pragma once

#include <cstdint>
#include <memory>

#include "absl/status/status.h"

namespace holdfast::client {

// Remembers the process that created it.
class ForkGuard {
 public:
  ForkGuard();
  bool inherited() const;

 private:
  uint64_t generation_;
};

// While one exists, gRPC has threads, so a child forked now cannot use gRPC at all.
class GrpcUse {
 public:
  GrpcUse();
  ~GrpcUse();
  GrpcUse(const GrpcUse&) = delete;
  GrpcUse& operator=(const GrpcUse&) = delete;

  // Whether this process is such a child, and gRPC's own fork support is off.
  static bool WasInherited();
};

absl::Status ForkError();

// Lets go of an inherited object without destroying it.
void Leak(std::shared_ptr<void> inherited);

}  // namespace holdfast::client
