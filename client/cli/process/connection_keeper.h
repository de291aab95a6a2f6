// SPDX-License-Identifier: Apache-2.0
//
// Keeps the connection to the daemon open until the guard has exited too. A daemon frees a killed
// client's keys when its connection closes, which must not happen while its command still runs.
//
// The guard inherits only the connections that exist at its fork. Later ones are queued, unread, on
// a socket pair that it has inherited. The kernel closes them with the last copy of that pair.
#pragma once

#include <array>
#include <mutex>

namespace holdfast::cli {

// Create it before the guard. Thread-safe.
class ConnectionKeeper {
 public:
  ConnectionKeeper();
  ~ConnectionKeeper();
  ConnectionKeeper(const ConnectionKeeper&) = delete;
  ConnectionKeeper& operator=(const ConnectionKeeper&) = delete;

  // Keeps the connections that this process has opened, in place of those of the last call. It
  // needs /proc, as a direct connection does.
  void KeepCurrent();

 private:
  std::array<int, 2> pair_ = {-1, -1};
  std::mutex mutex_;
  bool has_message_ = false;  // guarded by mutex_
};

}  // namespace holdfast::cli
