// SPDX-License-Identifier: Apache-2.0
//
// An HTTP/1.1 server over libmicrohttpd. Each connection has a thread, so a slow client or a
// blocking handler does not delay a probe. Connections, headers, bodies and the time that a request
// takes to arrive are bounded.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/admin/http_connections.h"
#include "server/config/tls_files.h"
#include "server/http/message.h"
#include "server/net/connection_acceptor.h"
#include "server/net/listen_socket.h"

struct MHD_Daemon;

namespace holdfast::server {

class HttpServer {
 public:
  // Called by many threads at once.
  using Handler = std::function<HttpResponse(const HttpRequest&)>;

  // `address` is HOST:PORT. UNAVAILABLE says why it cannot be used. Unless `tls` is null, the port
  // also accepts HTTPS with the current certificate. `tls` outlives the server.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(const std::string& address,
                                                           const TlsFiles* tls, Handler handler);
  // Closes all connections and waits for running handlers.
  ~HttpServer() = default;
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // With the port that was chosen for port 0.
  const std::string& address() const { return socket_.address(); }

 private:
  struct Callbacks;  // of the library
  using Instance = std::unique_ptr<MHD_Daemon, void (*)(MHD_Daemon*)>;

  HttpServer(ListenSocket socket, const TlsFiles* tls, Handler handler);
  // Takes over the connection's file.
  void Accept(int file);
  // Null on failure. `identity` is null for plain HTTP.
  Instance StartInstance(const TlsIdentity* identity);

  const ListenSocket socket_;
  Handler handler_;
  const TlsFiles* const tls_;
  HttpConnections connections_;
  Instance plain_;
  // Used by the acceptor's thread, which replaces them when the certificate has changed.
  std::shared_ptr<const TlsIdentity> identity_;
  Instance secure_;
  std::optional<ConnectionAcceptor> acceptor_;  // ends first
};

}  // namespace holdfast::server
