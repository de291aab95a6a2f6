// SPDX-License-Identifier: Apache-2.0
//
// The HTTP API of --http.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/config/tls_files.h"
#include "server/front/front.h"
#include "server/net/listen_socket.h"

namespace holdfast::server {

// The engine delivers events to it, so destroy it only after the engine's loop has stopped.
class HttpApi {
 public:
  // `tls` may be null, and does not apply to a Unix socket. It and `front` outlive the API.
  static absl::StatusOr<std::unique_ptr<HttpApi>> Start(ListenSocket socket, const TlsFiles* tls,
                                                        const Front& front);
  virtual ~HttpApi() = default;

  // "http://HOST:PORT", "https://HOST:PORT" or "unix:///path".
  virtual const std::string& url() const = 0;
  // Sends the remaining responses and closes all connections. Call it before the engine's loop
  // stops.
  virtual void Shutdown() = 0;
};

}  // namespace holdfast::server
