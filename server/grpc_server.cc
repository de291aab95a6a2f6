// SPDX-License-Identifier: Apache-2.0
#include "server/grpc_server.h"

#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <sys/socket.h>

#include <unistd.h>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "server/grpc/services.h"
#include "server/net/connection_acceptor.h"
#include "server/net/known_socket.h"
#include "server/net/tls_credentials.h"
#include "server/process/log.h"
#include "server/process/open_files.h"
#include "server/process/repeater.h"
#include "server/rpc/server_call.h"
#include "server/standard/health_service.h"
#include "server/standard/reflection_service.h"

namespace holdfast::server {
namespace {

// A name for health checks, not a service.
constexpr char kLoadBalancerName[] = "load-balancer";
constexpr absl::Duration kLongestCompletionLag = absl::Seconds(5);
// 4,096 commands with notes of 1 KiB.
constexpr int kMaxReceiveBytes = 8 << 20;
// Clients keep idle connections alive at their own pace, down to this.
constexpr int kMinClientPingMs = 1000;

int Millis(absl::Duration duration) {
  return static_cast<int>(absl::ToInt64Milliseconds(duration));
}

void SetArguments(const Front& front, grpc::ServerBuilder& builder) {
  builder.SetMaxReceiveMessageSize(kMaxReceiveBytes);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, Millis(kKeepaliveTimeout));
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, Millis(kKeepaliveTimeout));
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS,
                             kMinClientPingMs);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS,
                             static_cast<int>(front.max_calls_per_connection));
  // Else a client may send many megabytes before it needs word of us (client_socket.h).
  builder.AddChannelArgument(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  // A connection on which nobody speaks HTTP/2 is closed.
  builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, Millis(kKeepaliveTimeout));
}

class Serving final : public GrpcServer {
 public:
  Serving(std::vector<ListenSocket> sockets, const TlsFiles* tls, const Front& front)
      : clients_(*front.connections), has_tls_(tls != nullptr), sockets_(std::move(sockets)) {
    services_.push_back(MakeLockService(front));
    services_.push_back(MakeAdminService(front));
    const std::vector<std::string> names = {
        kLockServiceName, "holdfast.v1.AdminService", "grpc.health.v1.Health",
        "grpc.reflection.v1.ServerReflection", "grpc.reflection.v1alpha.ServerReflection"};
    services_.push_back(MakeReflectionService(names));
    services_.push_back(MakeAlphaReflectionService(names));
    auto health = std::make_unique<HealthService>();
    health_ = health.get();
    services_.push_back(std::move(health));
    for (const ListenSocket& socket : sockets_) addresses_.push_back(socket.address());
  }

  absl::Status Start(const TlsFiles* tls, const Front& front, GrpcThread* thread);

  const std::vector<std::string>& addresses() const override { return addresses_; }
  void SetServing(bool serving) override { health_->SetServing(kLockServiceName, serving); }
  void SetRoutable(bool routable) override { health_->SetServing(kLoadBalancerName, routable); }
  void SetDraining() override { health_->SetDraining(); }
  void Shutdown(absl::Duration limit) override {
    acceptor_.reset();
    sockets_.clear();
    health_->EndWatches();
    const Repeater cut(2 * limit, [this] { CutClients(); });
    server_->Shutdown(gpr_time_from_millis(Millis(limit), GPR_TIMESPAN));
    // gRPC has waited for the connections, but the completion thread may lag behind.
    if (!OpenCall::AwaitNone(kLongestCompletionLag)) LogWarn("stopping with open gRPC calls");
  }

 private:
  void StartAccepting();
  // gRPC closes a connection at a shutdown, but not before the client has read what was written
  // last, and one that stands still never does. What it reads or writes fails after this.
  void CutClients() const;

  Connections& clients_;
  const bool has_tls_;
  std::vector<std::unique_ptr<Service>> services_;
  HealthService* health_;
  std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> tcp_connections_;
  std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> unix_connections_;
  std::unique_ptr<grpc::Server> server_;
  std::vector<ListenSocket> sockets_;
  std::vector<std::string> addresses_;
  // By number. The acceptor's, while there is one.
  absl::flat_hash_map<int, KnownSocket> accepted_;
  std::optional<ConnectionAcceptor> acceptor_;
};

absl::Status Serving::Start(const TlsFiles* tls, const Front& front, GrpcThread* thread) {
  grpc::ServerBuilder& builder = *thread->builder();
  SetArguments(front, builder);
  for (const auto& service : services_) builder.RegisterService(service->methods());
  using Type = grpc::ServerBuilder::experimental_type::ExternalConnectionType;
  tcp_connections_ = builder.experimental().AddExternalConnectionAcceptor(
      Type::FROM_FD, tls == nullptr ? grpc::InsecureServerCredentials() : TlsCredentials(*tls));
  unix_connections_ = builder.experimental().AddExternalConnectionAcceptor(
      Type::FROM_FD, grpc::InsecureServerCredentials());
  server_ = builder.BuildAndStart();
  if (server_ == nullptr) return absl::UnavailableError("cannot start the gRPC server");
  SetServing(false);
  SetRoutable(false);
  for (const auto& service : services_) service->Serve(thread->queue());
  StartAccepting();
  return absl::OkStatus();
}

void Serving::StartAccepting() {
  std::vector<int> listeners;
  absl::flat_hash_map<int, FileId> unix_listeners;
  for (const ListenSocket& socket : sockets_) {
    listeners.insert(listeners.end(), socket.files().begin(), socket.files().end());
    if (socket.is_tcp()) continue;
    for (const int file : socket.files()) unix_listeners[file] = SocketFileOf(file);
  }
  const auto on_connection = [this, unix_listeners](int listener, int file) {
    const bool is_tcp = !unix_listeners.contains(listener);
    clients_.Add(file, is_tcp && has_tls_);
    accepted_.insert_or_assign(file, KnownSocket(file));
    grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters connection;
    connection.listener_fd = listener;
    connection.fd = file;
    if (is_tcp) return tcp_connections_->HandleNewConnection(&connection);
    const auto hand_over = [&] { unix_connections_->HandleNewConnection(&connection); };
    if (!clients_.AddUnixPeer(file, unix_listeners.at(listener), hand_over)) close(file);
  };
  acceptor_.emplace(std::move(listeners), FilesForConnections(), on_connection);
}

void Serving::CutClients() const {
  for (const auto& [file, socket] : accepted_) {
    socket.IfThere([](int copy) { return shutdown(copy, SHUT_RDWR) == 0; });
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Start(std::vector<ListenSocket> sockets,
                                                              const TlsFiles* tls,
                                                              const Front& front,
                                                              GrpcThread* thread) {
  auto serving = std::make_unique<Serving>(std::move(sockets), tls, front);
  absl::Status status = serving->Start(tls, front, thread);
  if (!status.ok()) return status;
  return std::unique_ptr<GrpcServer>(std::move(serving));
}

}  // namespace holdfast::server
