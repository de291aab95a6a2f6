// SPDX-License-Identifier: Apache-2.0
//
// Keeps slow clients from using up the HTTP server. Each request has a total deadline, and at a
// connection limit the client that has been slow for longest makes room for the new one.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "server/http/countdown.h"
#include "server/net/known_socket.h"
#include "server/process/repeater.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Connections are named by their files, which the HTTP library owns. Thread-safe.
class HttpConnections {
 public:
  static constexpr size_t kMaxConnections = 256;
  static constexpr size_t kMaxConnectionsPerHost = 64;
  // Until a request is complete: from the accept, and from the previous response.
  static constexpr absl::Duration kFirstRequestTimeout = absl::Seconds(10);
  static constexpr absl::Duration kNextRequestTimeout = absl::Seconds(20);
  static constexpr absl::Duration kResponseTimeout = absl::Seconds(60);

  HttpConnections();
  ~HttpConnections();
  HttpConnections(const HttpConnections&) = delete;
  HttpConnections& operator=(const HttpConnections&) = delete;

  // False if there is no room, because all other connections are in a handler.
  bool Add(int file, std::string host);
  // Before the file is closed.
  void Remove(int file);

  // The connection is shut down after `timeout`, unless this is called again. An infinite timeout
  // also keeps it from being displaced.
  void SetTimeout(int file, absl::Duration timeout);
  // Keeps the socket open briefly after the library has closed it. Closing it while the client
  // still sends would reset the connection before the client reads the response.
  void Linger(int file);

 private:
  struct Entry {
    KnownSocket socket;
    std::string host;
    BootTime since;
    Countdown timeout;
  };
  using Entries = std::map<int, Entry>;

  // These need the mutex. `host` is null for all hosts.
  bool MakeRoom(const std::string* host, size_t limit);
  Entries::iterator ShutDown(Entries::iterator entry);

  void EndOverdue();

  MachineClock clock_;
  std::mutex mutex_;
  // Guarded by mutex_.
  Entries entries_;
  std::deque<std::pair<int, BootTime>> lingering_;  // copies of files, and when to close them
  Repeater sweeps_;                                 // suspended while both are empty
};

}  // namespace holdfast::server
