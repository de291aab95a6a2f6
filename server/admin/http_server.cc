// SPDX-License-Identifier: Apache-2.0
#include "server/admin/http_server.h"

#include <microhttpd.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <climits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace holdfast::server {
namespace {

// One client that leaves connections open must not lock out the kubelet or Prometheus.
constexpr unsigned kMaxHttpConnections = 256;
constexpr unsigned kMaxHttpConnectionsPerAddress = 64;
constexpr unsigned kHttpIdleSeconds = 20;
constexpr size_t kMaxHeaderBytes = size_t{32} << 10;
constexpr size_t kMaxBodyBytes = size_t{16} << 10;

struct NumericAddress {
  std::string host;
  std::string port;

  bool is_loopback() const { return absl::StartsWith(host, "127.") || host == "::1"; }
  std::string ToString() const {
    return absl::StrContains(host, ':') ? absl::StrCat("[", host, "]:", port)
                                        : absl::StrCat(host, ":", port);
  }
};

// `get` is getpeername or getsockname. Empty if the connection is gone.
NumericAddress AddressOfSocket(int file, int (*get)(int, sockaddr*, socklen_t*)) {
  sockaddr_storage storage = {};
  auto* const address = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof storage;
  char host[NI_MAXHOST];
  char port[NI_MAXSERV];
  if (get(file, address, &size) != 0 || getnameinfo(address, size, host, sizeof host, port,
                                                    sizeof port, NI_NUMERICHOST | NI_NUMERICSERV)) {
    return {};
  }
  const bool is_mapped = absl::StrContains(host, '.');
  return {std::string(is_mapped ? absl::StripPrefix(host, "::ffff:") : host), port};
}

MHD_Result CollectValue(void* into, MHD_ValueKind kind, const char* name, size_t name_size,
                        const char* value, size_t value_size) {
  std::string key(name, name_size);
  if (kind == MHD_HEADER_KIND) absl::AsciiStrToLower(&key);
  static_cast<HttpRequest::Values*>(into)->emplace(
      std::move(key), value == nullptr ? "" : std::string(value, value_size));
  return MHD_YES;
}

std::unique_ptr<HttpRequest> BeginRequest(MHD_Connection* connection, const char* method,
                                          const char* path) {
  auto request = std::make_unique<HttpRequest>();
  request->method = method;
  request->path = path;
  MHD_get_connection_values_n(connection, MHD_HEADER_KIND, CollectValue, &request->headers);
  MHD_get_connection_values_n(connection, MHD_GET_ARGUMENT_KIND, CollectValue, &request->query);
  const int file =
      MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
  const NumericAddress peer = AddressOfSocket(file, getpeername);
  request->peer = peer.ToString();
  // A service mesh forwards remote clients from a loopback address to the pod's address.
  request->loopback = peer.is_loopback() && AddressOfSocket(file, getsockname).is_loopback();
  return request;
}

MHD_Result SendResponse(MHD_Connection* connection, HttpResponse response) {
  MHD_Response* const to = MHD_create_response_from_buffer(
      response.body.size(), response.body.data(), MHD_RESPMEM_MUST_COPY);
  if (to == nullptr) return MHD_NO;
  MHD_add_response_header(to, "Content-Type", response.content_type.c_str());
  MHD_add_response_header(to, "X-Content-Type-Options", "nosniff");
  MHD_add_response_header(to, "Cache-Control", "no-store");
  for (const auto& [name, value] : response.headers) {
    MHD_add_response_header(to, name.c_str(), value.c_str());
  }
  const MHD_Result queued = MHD_queue_response(connection, response.status, to);
  MHD_destroy_response(to);
  return queued;
}

// Called for the headers, for each part of the body, and once more at its end.
MHD_Result OnRequestData(void* handler, MHD_Connection* connection, const char* path,
                         const char* method, const char* /*version*/, const char* data,
                         size_t* data_size, void** state) {
  auto* const request = static_cast<HttpRequest*>(*state);
  if (request == nullptr) {
    *state = BeginRequest(connection, method, path).release();
    return MHD_YES;
  }
  if (const size_t size = std::exchange(*data_size, 0); size > 0) {
    // A response cannot be sent in the middle of a body, so the excess is read and dropped.
    if (request->body.size() <= kMaxBodyBytes) request->body.append(data, size);
    return MHD_YES;
  }
  if (request->body.size() > kMaxBodyBytes) {
    return SendResponse(connection,
                        {413, absl::StrCat("the body is longer than ", kMaxBodyBytes, " bytes\n")});
  }
  return SendResponse(connection, (*static_cast<HttpServer::Handler*>(handler))(*request));
}

void OnRequestEnd(void*, MHD_Connection*, void** state, MHD_RequestTerminationCode) {
  delete static_cast<HttpRequest*>(std::exchange(*state, nullptr));
}

void AddHttpConnection(MHD_Daemon* daemon, int file) {
  sockaddr_storage storage = {};
  auto* const peer = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof storage;
  if (getpeername(file, peer, &size) == 0) {
    MHD_add_connection(daemon, file, peer, size);  // closes the file if it is over a limit
  } else {
    close(file);
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(const std::string& address,
                                                              Handler handler) {
  absl::StatusOr<ListenSocket> socket = ListenSocket::Open(address);
  if (!socket.ok()) return socket.status();
  std::unique_ptr<HttpServer> server(new HttpServer(*std::move(socket), std::move(handler)));
  constexpr unsigned kFlags = MHD_USE_NO_LISTEN_SOCKET | MHD_USE_THREAD_PER_CONNECTION |
                              MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_POLL | MHD_USE_ITC;
  // clang-format off
  MHD_Daemon* const daemon = MHD_start_daemon(
      kFlags, 0, nullptr, nullptr, OnRequestData, &server->handler_,
      MHD_OPTION_NOTIFY_COMPLETED, OnRequestEnd, nullptr,
      MHD_OPTION_CONNECTION_LIMIT, kMaxHttpConnections,
      MHD_OPTION_PER_IP_CONNECTION_LIMIT, kMaxHttpConnectionsPerAddress,
      MHD_OPTION_CONNECTION_TIMEOUT, kHttpIdleSeconds,
      MHD_OPTION_CONNECTION_MEMORY_LIMIT, kMaxHeaderBytes,
      MHD_OPTION_END);
  // clang-format on
  if (daemon == nullptr) return absl::UnavailableError("the HTTP server did not start");
  server->daemon_ = daemon;
  server->acceptor_.emplace(server->socket_.files(), INT_MAX, [daemon](int /*listener*/, int file) {
    AddHttpConnection(daemon, file);
  });
  return server;
}

HttpServer::~HttpServer() {
  acceptor_.reset();
  if (daemon_ != nullptr) MHD_stop_daemon(daemon_);
}

}  // namespace holdfast::server
