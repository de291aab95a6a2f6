// SPDX-License-Identifier: Apache-2.0
//
// Accepts the connections of the HTTP API, and runs libmicrohttpd for all of them on one thread.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <thread>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/config/tls_files.h"
#include "server/front/call_loop.h"
#include "server/http/client.h"
#include "server/net/connection_acceptor.h"
#include "server/net/listen_socket.h"

namespace holdfast::server {

class HttpTransport {
 public:
  // `tls` is null for plaintext. It and `loop` outlive the transport, whose thread runs `loop`
  // and calls `handler`.
  HttpTransport(ListenSocket socket, const TlsFiles* tls, CallLoop* loop,
                HttpClient::Handler handler);
  // Gives unsent responses a second, and closes all connections.
  ~HttpTransport();
  HttpTransport(const HttpTransport&) = delete;
  HttpTransport& operator=(const HttpTransport&) = delete;

  // Refuses connections whose file has the number `max_file` or a higher one.
  absl::Status Start(int max_file);

 private:
  struct Callbacks;
  // One libmicrohttpd daemon. There are several, because each has a fixed certificate, and because
  // it scans all its suspended connections to resume one.
  struct Shard {
    HttpTransport* transport;
    std::shared_ptr<const TlsIdentity> identity;
    std::unique_ptr<MHD_Daemon, void (*)(MHD_Daemon*)> daemon = {nullptr, MHD_stop_daemon};
    int epoll = -1;
    size_t connections = 0;
    bool has_work = false;
  };

  void Run();
  void OnEvent(int file);
  void ParkHandshakes();
  void Accept(int file);
  Shard* ShardWithRoom();  // null: none could be started
  bool StartShard(Shard& shard);
  void Sweep();
  bool IsDone() const;

  const ListenSocket socket_;
  const TlsFiles* const tls_;
  CallLoop& loop_;
  const HttpClient::Handler handler_;
  absl::flat_hash_map<int, std::unique_ptr<HttpClient>> clients_;  // by file
  std::vector<int> handshakes_;  // files whose TLS handshake libmicrohttpd is to continue
  std::list<Shard> shards_;
  bool shard_failed_ = false;
  bool sweep_is_due_ = false;  // a timer is set for it
  std::optional<BootTime> stop_by_;
  std::thread thread_;
  std::optional<ConnectionAcceptor> acceptor_;
};

}  // namespace holdfast::server
