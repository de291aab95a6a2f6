// SPDX-License-Identifier: Apache-2.0
//
// An HTTP/1.1 server over libmicrohttpd. Each connection has a thread, so a slow client or a
// blocking handler does not delay a probe. Connections, headers and bodies are bounded.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/admin/http.h"
#include "server/net/connection_acceptor.h"
#include "server/net/listen_socket.h"

struct MHD_Daemon;

namespace holdfast::server {

class HttpServer {
 public:
  // Called by many threads at once.
  using Handler = std::function<HttpResponse(const HttpRequest&)>;

  // `address` is HOST:PORT. UNAVAILABLE says why it cannot be used.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(const std::string& address,
                                                           Handler handler);
  // Closes all connections and waits for running handlers.
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // With the port that was chosen for port 0.
  const std::string& address() const { return socket_.address(); }

 private:
  HttpServer(ListenSocket socket, Handler handler)
      : socket_(std::move(socket)), handler_(std::move(handler)) {}

  const ListenSocket socket_;
  Handler handler_;
  MHD_Daemon* daemon_ = nullptr;
  std::optional<ConnectionAcceptor> acceptor_;
};

}  // namespace holdfast::server
