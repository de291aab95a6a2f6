// SPDX-License-Identifier: Apache-2.0
//
// The HTTP endpoint of --admin. Metrics and probes are open to every client that can connect;
// all else is the console.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/admin/console.h"
#include "server/admin/http_server.h"
#include "server/config/tls_files.h"
#include "server/front/front.h"
#include "server/metrics/exposition.h"
#include "server/metrics/monitor.h"

namespace holdfast::server {

class AdminEndpoint {
 public:
  // `front`, its running loop and `tls` (which may be null) outlive it. UNAVAILABLE says why the
  // address cannot be used.
  static absl::StatusOr<std::unique_ptr<AdminEndpoint>> Start(const std::string& address,
                                                              const Front& front,
                                                              const TlsFiles* tls);

  const std::string& address() const { return server_->address(); }

 private:
  AdminEndpoint(const Front& front, const TlsFiles* tls);
  HttpResponse Handle(const HttpRequest& request);
  HttpResponse Metrics();

  const TlsFiles* const tls_;
  const ProcessFacts facts_;
  Monitor monitor_;
  Console console_;
  std::unique_ptr<HttpServer> server_;  // ends first
};

}  // namespace holdfast::server
