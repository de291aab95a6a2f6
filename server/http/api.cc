// SPDX-License-Identifier: Apache-2.0
#include "server/http/api.h"

#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "build_features.h"
#include "server/process/open_files.h"

#if HOLDFAST_WITH_HTTP
#include "server/http/router.h"
#include "server/http/transport.h"
#endif

namespace holdfast::server {

#if HOLDFAST_WITH_HTTP

namespace {

// The last eighth is left to gRPC and the probes.
int FilesForHttp() { return FilesForConnections() / 8 * 7; }

HttpRouter::Listener DescribeListener(const ListenSocket& socket, const TlsFiles* tls) {
  const std::string& address = socket.address();
  uint32_t port = 0;
  const bool has_port =
      socket.is_tcp() && absl::SimpleAtoi(address.substr(address.rfind(':') + 1), &port);
  return {.port = has_port ? port : 0,
          .socket_file = SocketFileOf(socket.files().front()),
          .requires_certificate = tls != nullptr && tls->requires_clients(),
          .first_reserved_file = FilesForConnections() / 4 * 3};
}

class RunningApi final : public HttpApi {
 public:
  RunningApi(ListenSocket socket, const TlsFiles* tls, const Front& front)
      : url_(socket.is_tcp()
                 ? absl::StrCat(tls == nullptr ? "http://" : "https://", socket.address())
                 : socket.address()),
        loop_(front.clock),
        router_(front, &loop_, DescribeListener(socket, tls)),
        transport_(std::in_place, std::move(socket), tls, &loop_,
                   std::bind_front(&HttpRouter::Handle, &router_)) {}

  absl::Status Serve() { return transport_->Start(FilesForHttp()); }
  const std::string& url() const override { return url_; }
  void Shutdown() override { transport_.reset(); }

 private:
  const std::string url_;
  CallLoop loop_;
  HttpRouter router_;
  std::optional<HttpTransport> transport_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<HttpApi>> HttpApi::Start(ListenSocket socket, const TlsFiles* tls,
                                                        const Front& front) {
  if (!socket.is_tcp()) tls = nullptr;
  auto api = std::make_unique<RunningApi>(std::move(socket), tls, front);
  if (absl::Status status = api->Serve(); !status.ok()) return status;
  return std::unique_ptr<HttpApi>(std::move(api));
}

#else

absl::StatusOr<std::unique_ptr<HttpApi>> HttpApi::Start(ListenSocket /*socket*/,
                                                        const TlsFiles* /*tls*/,
                                                        const Front& /*front*/) {
  return absl::UnavailableError(
      "this holdfastd was built without it, because libmicrohttpd or GnuTLS was missing");
}

#endif

}  // namespace holdfast::server
