// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>

#include "absl/status/status.h"
#include "src/base/clock.h"

namespace holdfast::client {

class SharedSession;

// A client's releases that their callers did not wait for. Thread-safe. Its mutex is taken last.
class BackgroundReleases : public std::enable_shared_from_this<BackgroundReleases> {
 public:
  using Done = std::function<void(const absl::Status&)>;

  // Lets releases run in the background, until Close or the process's exit.
  void Enable();
  // Records a release, and returns what to call once with its outcome. Null: the caller must wait
  // for the release itself.
  Done Add(const std::string& key, const SharedSession* session);
  // Waits for the key's releases so far, except those of one session, which may be null.
  void Await(const std::string& key, const SharedSession* except, const std::stop_token& stop);
  // Waits for all releases. Later ones wait for their responses themselves.
  void Close();

 private:
  static constexpr size_t kMaxPending = 1024;

  struct Pending {
    const SharedSession* session;
    BootTime deadline;  // when a caller that waited would give up
  };

  std::mutex mutex_;
  std::condition_variable_any removed_;  // awaited by Await and Close
  // Guarded by mutex_.
  std::multimap<std::string, Pending> pending_;  // by key
  bool enabled_ = false;
};

}  // namespace holdfast::client
