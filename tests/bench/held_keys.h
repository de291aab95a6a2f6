// SPDX-License-Identifier: Apache-2.0
//
// Many keys that clients hold and do nothing with.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "tests/bench/stream.h"

namespace holdfast::bench {

class HeldKeys {
 public:
  // Asks once for each of `count` keys, with that lease and no other limit, 50,000 a session. Fewer
  // are admitted if the daemon refuses some to keep up with its renewals, or after two minutes.
  absl::Status Take(const std::string& address, int count, absl::Duration lease);

  int admitted() const { return static_cast<int>(admitted_.size()); }
  // The Redis key of an admitted key. 0 <= `index` < admitted().
  std::string NameInRedis(int index) const;

 private:
  struct Session {
    std::unique_ptr<Stream> stream;
    int next = 0;
    int end = 0;
  };
  void Acquire(Session& session);
  void OnEvent(Session& session, const v1::SessionEvent& event);

  const MachineClock clock_;
  BootTime limit_;
  absl::Duration lease_;
  int in_flight_ = 0;
  std::vector<std::string> admitted_;
  absl::Status failure_;
  Loop loop_;
  std::vector<std::unique_ptr<Session>> sessions_;
};

}  // namespace holdfast::bench
