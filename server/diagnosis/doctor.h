// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "holdfast/v1/admin.pb.h"
#include "server/access/access_control.h"
#include "server/config/store_factory.h"
#include "server/diagnosis/file_checks.h"
#include "server/loop/engine_loop.h"
#include "src/base/clock.h"
#include "src/base/names.h"

namespace holdfast::server {

// Runs the read-only checks of `holdfast doctor` on a thread of its own, so that a silent store
// delays no lock. Requests that wait at the same time share one examination of the store.
// Thread-safe.
class Doctor {
 public:
  using MayInspect = std::function<bool(const KeyName&)>;
  using OnDone = std::function<void(absl::StatusOr<v1::DiagnoseResponse>)>;

  // The pointers outlive it.
  Doctor(EngineLoop* loop, StoreOptions store, FileChecks* files, const AccessControl* access,
         const Clock* clock, const WallClock* wall_clock);
  ~Doctor() { Stop(); }
  Doctor(const Doctor&) = delete;
  Doctor& operator=(const Doctor&) = delete;

  // Also checks `key`, if there is one; the caller has authorized that. Findings name other keys
  // only if `may_inspect` allows it. Calls `on_done` exactly once, within about 30 s, on any
  // thread; it must not block. Fails with INVALID_ARGUMENT for the key, RESOURCE_EXHAUSTED if too
  // many requests wait, or UNAVAILABLE after Stop().
  void Diagnose(std::optional<KeyName> key, MayInspect may_inspect, OnDone on_done);

  // Logs the store's settings that can give a key two holders. Only the first call counts.
  void LogUnsafeSettings();

  // Answers all requests and ends the thread. Call it while the loop still runs.
  void Stop();

 private:
  struct Request {
    std::optional<KeyName> key;
    MayInspect may_inspect;
    OnDone on_done;
  };

  void Run();
  void Serve(const std::vector<Request>& requests);
  ProbeTimer NewTimer() const { return {&clock_, &wall_clock_, &stopping_}; }

  EngineLoop& loop_;
  const StoreOptions store_;
  FileChecks& files_;
  const AccessControl& access_;
  const Clock& clock_;
  const WallClock& wall_clock_;
  std::atomic<bool> stopping_ = false;  // changed under mutex_

  std::mutex mutex_;
  std::condition_variable changed_;  // the thread waits on it
  // Guarded by mutex_.
  std::vector<Request> waiting_;
  bool settings_requested_ = false;
  bool settings_due_ = false;
  std::thread thread_;
};

}  // namespace holdfast::server
