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
#include "server/admin/startup_wait.h"
#include "server/config/options.h"
#include "server/config/tls_files.h"
#include "server/diagnosis/exit_losses.h"
#include "server/diagnosis/file_checks.h"
#include "server/front/front.h"
#include "server/metrics/exposition.h"
#include "server/metrics/monitor.h"

namespace holdfast::server {

class AdminEndpoint {
 public:
  // `front`, its running loop, `tls` (which may be null) and `files` outlive it. UNAVAILABLE says
  // why the address cannot be used.
  static absl::StatusOr<std::unique_ptr<AdminEndpoint>> Start(const Options& options,
                                                              const Front& front,
                                                              const TlsFiles* tls,
                                                              FileChecks* files);

  const std::string& address() const { return server_->address(); }

 private:
  AdminEndpoint(const Options& options, const Front& front, const TlsFiles* tls, FileChecks* files);
  HttpResponse Handle(const HttpRequest& request);
  HttpResponse Metrics();

  const bool console_forwarded_;
  const TlsFiles* const tls_;
  FileChecks& files_;
  const AccessControl& access_;
  const ProcessFacts facts_;
  Monitor monitor_;
  StartupWait startup_;
  ExitLosses exit_losses_;
  Console console_;
  std::unique_ptr<HttpServer> server_;  // ends first
};

}  // namespace holdfast::server
