// SPDX-License-Identifier: Apache-2.0
//
// Looks up a host name without blocking the loop. The only time limit is the system resolver's,
// which waits 5 s for each silent name server by default.
#pragma once

#include <uv.h>

#include <functional>
#include <string>

#include "absl/status/statusor.h"

namespace holdfast {

// Used on the loop's thread only.
class Resolver {
 public:
  using OnAddress = std::function<void(const absl::StatusOr<std::string>&)>;

  explicit Resolver(uv_loop_t* loop) : loop_(loop) {}
  ~Resolver() { Cancel(); }
  Resolver(const Resolver&) = delete;
  Resolver& operator=(const Resolver&) = delete;

  // Cancels a running lookup. Reports the host's address number `index`, modulo their count, now or
  // later. `host` may be an address.
  void Resolve(const std::string& host, size_t index, OnAddress on_address);
  void Cancel();
  bool running() const { return lookup_ != nullptr; }

 private:
  struct Lookup;

  uv_loop_t* const loop_;
  Lookup* lookup_ = nullptr;  // owned by the loop
};

}  // namespace holdfast
