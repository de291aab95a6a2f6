// SPDX-License-Identifier: Apache-2.0
//
// Accepts connections, as many as the process has files for: what comes beyond is closed at once,
// and as soon as others have gone there is room again.
#pragma once

#include <cstdint>
#include <functional>
#include <thread>
#include <vector>

namespace holdfast::server {

class ConnectionAcceptor {
 public:
  // Takes over the connection's file. On the acceptor's thread.
  using Handler = std::function<void(int listener, int connection)>;

  // `listeners` do not block, and outlive it. A connection whose file would have the number
  // `max_file` or a higher one is refused: the system gives out the lowest that is free.
  ConnectionAcceptor(std::vector<int> listeners, int max_file, Handler on_connection);
  // Accepts nothing any more when it returns.
  ~ConnectionAcceptor();
  ConnectionAcceptor(const ConnectionAcceptor&) = delete;
  ConnectionAcceptor& operator=(const ConnectionAcceptor&) = delete;

 private:
  void Run();
  // False: accepting failed, and would again if it were tried at once.
  bool AcceptAll(int listener);
  void Refuse(int connection);

  const std::vector<int> listeners_;
  const int max_file_;
  const Handler on_connection_;
  const int stop_;  // an eventfd
  uint64_t refused_ = 0;
  std::thread thread_;
};

}  // namespace holdfast::server
