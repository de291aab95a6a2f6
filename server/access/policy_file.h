// SPDX-License-Identifier: Apache-2.0
//
// The file of --policy. A version that is invalid or unreadable is logged once, and changes
// nothing.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/statusor.h"
#include "server/access/policy.h"

namespace holdfast::server {

// Thread-safe.
class PolicyFile {
 public:
  // Gets each new valid version, one at a time and in order.
  using Apply = std::function<void(std::shared_ptr<const Policy>)>;

  // An empty path stands for no policy.
  explicit PolicyFile(std::string path) : path_(std::move(path)) {}

  // The first version; null without a path. INVALID_ARGUMENT names the file, line and mistake.
  absl::StatusOr<std::shared_ptr<const Policy>> Load();
  // Reads the file now.
  void Reload(const Apply& apply);
  // To be called regularly. A new version counts once two calls have seen it, because it may still
  // be being written.
  void Poll(const Apply& apply);
  // Why the latest version was refused; OK if it is in force.
  absl::Status status() const;

 private:
  absl::StatusOr<std::shared_ptr<const Policy>> ParseLatest() const;
  void TakeLatest(const Apply& apply);

  const std::string path_;
  std::mutex mutex_;
  // Guarded by mutex_.
  absl::StatusOr<std::string> latest_;
  absl::StatusOr<std::string> taken_;  // or refused
  // Apart, because parsing may wait for the user database.
  mutable std::mutex status_mutex_;
  absl::Status status_;  // guarded by status_mutex_
};

}  // namespace holdfast::server
