// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <optional>
#include <stop_token>
#include <vector>

#include "client/lib/session.h"

namespace holdfast::cli {

// The release of a run's locks. Thread-safe.
class LockRelease {
 public:
  // Releases the locks that are held and acknowledges those that are lost, without waiting. The
  // session and the grants must outlive this object. `undo`: they were never used.
  // `exit_code` is the job's, for the history.
  LockRelease(client::Session& session, const std::vector<v1::Grant>& grants, bool undo = false,
              std::optional<uint32_t> exit_code = std::nullopt);

  // Waits until a daemon has confirmed each release, or its lock would have expired.
  void Await(const std::stop_token& stop = {}) const;
  // Until when Await waits at most, as known now. In the past: it does not wait.
  BootTime deadline() const;

  // For the grant with this index: whether the lock had ended before its release.
  bool WasLost(size_t index) const;
  // Why it may still be held, if it is not lost.
  absl::Status WhyNotReleased(size_t index) const;

 private:
  struct Replies;

  client::Session& session_;
  const std::vector<v1::Grant>& grants_;
  const std::shared_ptr<Replies> replies_;  // shared with the session's callbacks
};

}  // namespace holdfast::cli
