// SPDX-License-Identifier: Apache-2.0
#include "server/admin/admin_endpoint.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "build_features.h"
#include "server/admin/probes.h"
#include "server/process/log.h"
#include "src/base/pem.h"
#include "src/base/version.h"

namespace holdfast::server {
namespace {

ProcessFacts FactsAtStart(const Front& front) {
  const std::string& store = front.loop->store_description();
  return {.version = Version(),
          .commit = Commit(),
          .store_scheme = store.substr(0, store.find_first_of(": ")),
          .started = absl::FromUnixMillis(MachineWallClock().UnixMillis()),
          .certificate_expiry = std::nullopt};
}

}  // namespace

AdminEndpoint::AdminEndpoint(const Options& options, const Front& front, const TlsFiles* tls,
                             FileChecks* files)
    : console_forwarded_(options.console_forwarded),
      tls_(tls),
      files_(*files),
      access_(*front.access),
      facts_(FactsAtStart(front)),
      monitor_(front.loop, front.clock),
      startup_(front.clock, options.startup_wait, options.startup_marker),
      exit_losses_(front.loop, front.clock),
      console_(front, &monitor_) {}

#if HOLDFAST_WITH_ADMIN

absl::StatusOr<std::unique_ptr<AdminEndpoint>> AdminEndpoint::Start(const Options& options,
                                                                    const Front& front,
                                                                    const TlsFiles* tls,
                                                                    FileChecks* files) {
  std::unique_ptr<AdminEndpoint> endpoint(new AdminEndpoint(options, front, tls, files));
  // This server cannot verify client certificates, and must not be a way around them.
  const TlsFiles* const https = tls != nullptr && !tls->asks_clients() ? tls : nullptr;
  absl::StatusOr<std::unique_ptr<HttpServer>> server = HttpServer::Start(
      options.admin, https,
      [self = endpoint.get()](const HttpRequest& request) { return self->Handle(request); });
  if (!server.ok()) {
    return absl::UnavailableError(
        absl::StrCat("cannot listen on --admin=", options.admin, ": ", server.status().message()));
  }
  endpoint->server_ = *std::move(server);
  if (options.console_forwarded) {
    LogWarn("--console-forwarded opens the console to everyone who can connect to --admin");
  }
  return endpoint;
}

HttpResponse AdminEndpoint::Handle(const HttpRequest& request) {
  if (request.method == "GET" || request.method == "HEAD") {
    if (request.path == "/metrics") return Metrics();
    if (request.path == "/livez") return Livez(monitor_.Observe());
    if (request.path == "/startupz") return Startupz(monitor_.Observe(), startup_);
    if (request.path == "/readyz") return Readyz(monitor_.Observe(), startup_, request);
  }
  if (!console_forwarded_) return console_.Handle(request);
  HttpRequest local = request;
  local.loopback = true;
  return console_.Handle(local);
}

HttpResponse AdminEndpoint::Metrics() {
  const Observation observed = monitor_.Observe();
  ProcessFacts facts = facts_;
  facts.files = files_.Report();
  facts.denials = access_.denials();
  facts.exit_losses = exit_losses_.Recent(*observed.loop);
  absl::Time expiry;
  if (tls_ != nullptr &&
      absl::ParseTime(absl::RFC3339_sec, ExpiryText(tls_->current()->certificate.text), &expiry,
                      /*err=*/nullptr)) {
    facts.certificate_expiry = expiry;
  }
  return {200, RenderMetrics(observed, facts), "text/plain; version=0.0.4; charset=utf-8"};
}

#else

absl::StatusOr<std::unique_ptr<AdminEndpoint>> AdminEndpoint::Start(const Options& /*options*/,
                                                                    const Front& /*front*/,
                                                                    const TlsFiles* /*tls*/,
                                                                    FileChecks* /*files*/) {
  return absl::UnavailableError(
      "--admin: this holdfastd was built without it, because libmicrohttpd or prometheus-cpp was "
      "missing");
}

#endif

}  // namespace holdfast::server
