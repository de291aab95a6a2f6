// SPDX-License-Identifier: Apache-2.0
#include "server/admin/http_server.h"

#include <microhttpd.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <climits>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/http/microhttpd_message.h"
#include "server/process/log.h"

namespace holdfast::server {
namespace {

// The library still counts a connection for a moment after HttpConnections has shut it down.
constexpr unsigned kMaxLibraryConnections = 2 * HttpConnections::kMaxConnections;
constexpr unsigned kMaxSilenceSeconds = 20;  // before a connection is accepted
constexpr size_t kMaxHeaderBytes = size_t{32} << 10;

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

std::unique_ptr<HttpRequest> BeginRequest(MHD_Connection* connection, const char* method,
                                          const char* path) {
  auto request = std::make_unique<HttpRequest>(ReadRequestHead(connection, method, path));
  const int file = FileOf(connection);
  const NumericAddress peer = AddressOfSocket(file, getpeername);
  request->peer = peer.ToString();
  // A service mesh forwards remote clients from a loopback address to the pod's address.
  request->loopback = peer.is_loopback() && AddressOfSocket(file, getsockname).is_loopback();
  request->tls = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_PROTOCOL) != nullptr;
  return request;
}

HttpResponse BodyTooLong() {
  return {413, absl::StrCat("the body is longer than ", kMaxHttpBodyBytes, " bytes\n")};
}

// The first byte has arrived unless the client was silent for long, because of TCP_DEFER_ACCEPT.
bool BeginsTlsHandshake(int file) {
  constexpr char kHandshakeRecord = 0x16;
  char first = 0;
  return recv(file, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 && first == kHandshakeRecord;
}

}  // namespace

struct HttpServer::Callbacks {
  // Called for the headers, for each part of the body, and once more at its end.
  static MHD_Result OnRequestData(void* server, MHD_Connection* connection, const char* path,
                                  const char* method, const char* /*version*/, const char* data,
                                  size_t* data_size, void** state) {
    HttpServer& self = *static_cast<HttpServer*>(server);
    const int file = FileOf(connection);
    auto* request = static_cast<HttpRequest*>(*state);
    if (request == nullptr) {
      *state = request = BeginRequest(connection, method, path).release();
      const bool is_long = DeclaresLongBody(*request);
      if (!is_long && !HasUnknownTransferCoding(*request)) return MHD_YES;
      self.connections_.Linger(file);
      return SendResponse(
          connection,
          is_long ? BodyTooLong() : HttpResponse{501, absl::StrCat(kUnknownTransferCoding, "\n")});
    }
    if (const size_t size = std::exchange(*data_size, 0); size > 0) {
      // A response cannot be sent in the middle of a chunked body, so the excess is dropped.
      if (request->body.size() <= kMaxHttpBodyBytes) request->body.append(data, size);
      return MHD_YES;
    }
    self.connections_.SetTimeout(file, absl::InfiniteDuration());
    HttpResponse response =
        request->body.size() > kMaxHttpBodyBytes ? BodyTooLong() : self.handler_(*request);
    self.connections_.SetTimeout(file, HttpConnections::kResponseTimeout);
    return SendResponse(connection, std::move(response));
  }

  static void OnRequestEnd(void* server, MHD_Connection* connection, void** state,
                           MHD_RequestTerminationCode /*why*/) {
    delete static_cast<HttpRequest*>(std::exchange(*state, nullptr));
    static_cast<HttpServer*>(server)->connections_.SetTimeout(FileOf(connection),
                                                              HttpConnections::kNextRequestTimeout);
  }

  static void OnConnection(void* server, MHD_Connection* connection, void** /*state*/,
                           MHD_ConnectionNotificationCode event) {
    if (event != MHD_CONNECTION_NOTIFY_CLOSED) return;
    static_cast<HttpServer*>(server)->connections_.Remove(FileOf(connection));
  }
};

HttpServer::HttpServer(ListenSocket socket, const TlsFiles* tls, Handler handler)
    : socket_(std::move(socket)),
      handler_(std::move(handler)),
      tls_(tls),
      plain_(StartInstance(nullptr)),
      secure_(nullptr, MHD_stop_daemon) {}

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(const std::string& address,
                                                              const TlsFiles* tls,
                                                              Handler handler) {
  absl::StatusOr<ListenSocket> socket = ListenSocket::Open(address);
  if (!socket.ok()) return socket.status();
  std::unique_ptr<HttpServer> server(new HttpServer(*std::move(socket), tls, std::move(handler)));
  if (server->plain_ == nullptr) return absl::UnavailableError("the HTTP server did not start");
  const std::vector<int>& listeners = server->socket_.files();
  for (const int listener : listeners) {
    if (tls == nullptr) break;
    setsockopt(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT, &kMaxSilenceSeconds,
               sizeof kMaxSilenceSeconds);
  }
  server->acceptor_.emplace(listeners, INT_MAX, [self = server.get()](int /*listener*/, int file) {
    self->Accept(file);
  });
  return server;
}

HttpServer::Instance HttpServer::StartInstance(const TlsIdentity* identity) {
  unsigned flags = MHD_USE_NO_LISTEN_SOCKET | MHD_USE_THREAD_PER_CONNECTION |
                   MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_POLL | MHD_USE_ITC;
  // HttpConnections has the timeouts, because the library's would count a pause of the daemon.
  std::vector<MHD_OptionItem> options = {
      {MHD_OPTION_CONNECTION_LIMIT, kMaxLibraryConnections, nullptr},
      {MHD_OPTION_CONNECTION_MEMORY_LIMIT, kMaxHeaderBytes, nullptr}};
  const auto add_text = [&options](MHD_OPTION option, const char* text) {
    options.push_back({option, 0, const_cast<char*>(text)});
  };
  if (identity != nullptr) {
    flags |= MHD_USE_TLS;
    add_text(MHD_OPTION_HTTPS_MEM_CERT, identity->certificate.text.c_str());
    add_text(MHD_OPTION_HTTPS_MEM_KEY, identity->key.text.c_str());
    add_text(MHD_OPTION_HTTPS_PRIORITIES, kHttpsPriorities);
  }
  options.push_back({MHD_OPTION_END, 0, nullptr});
  return {MHD_start_daemon(flags, 0, nullptr, nullptr, Callbacks::OnRequestData, this,
                           MHD_OPTION_NOTIFY_COMPLETED, Callbacks::OnRequestEnd, this,
                           MHD_OPTION_NOTIFY_CONNECTION, Callbacks::OnConnection, this,
                           MHD_OPTION_ARRAY, options.data(), MHD_OPTION_END),
          MHD_stop_daemon};
}

void HttpServer::Accept(int file) {
  const bool wants_tls = tls_ != nullptr && BeginsTlsHandshake(file);
  if (wants_tls && identity_ != tls_->current()) {
    secure_.reset();
    identity_ = tls_->current();
    secure_ = StartInstance(identity_.get());
    if (secure_ == nullptr) LogError("--admin cannot serve HTTPS: GnuTLS rejects the certificate");
  }
  MHD_Daemon* const instance = wants_tls ? secure_.get() : plain_.get();
  sockaddr_storage storage = {};
  auto* const peer = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof storage;
  if (instance != nullptr && getpeername(file, peer, &size) == 0 &&
      connections_.Add(file, AddressOfSocket(file, getpeername).host)) {
    // It closes the file if it fails.
    if (MHD_add_connection(instance, file, peer, size) != MHD_YES) connections_.Remove(file);
  } else {
    close(file);
  }
}

}  // namespace holdfast::server
