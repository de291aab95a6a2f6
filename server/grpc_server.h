// SPDX-License-Identifier: Apache-2.0
//
// The services, health and reflection on all sockets that are listened at.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/config/tls_files.h"
#include "server/front/front.h"
#include "server/loop/grpc_thread.h"
#include "server/net/listen_socket.h"

namespace holdfast::server {

// Thread-safe once started.
class GrpcServer {
 public:
  // `tls` is for TCP; null: all is plain. It, the front and the running `thread` outlive the
  // server. Health says NOT_SERVING for each name until it is set.
  static absl::StatusOr<std::unique_ptr<GrpcServer>> Start(std::vector<ListenSocket> sockets,
                                                           const TlsFiles* tls, const Front& front,
                                                           GrpcThread* thread);
  virtual ~GrpcServer() = default;

  // Those of the sockets.
  virtual const std::vector<std::string>& addresses() const = 0;

  // The health of holdfast.v1.LockService.
  virtual void SetServing(bool serving) = 0;
  // The health of the name `load-balancer`.
  virtual void SetRoutable(bool routable) = 0;
  // No health at all any more, for good: the daemon drains.
  virtual void SetDraining() = 0;

  // Takes no calls any more, waits for those under way, and cancels them when `limit` has passed.
  // Who has not read that after as long again loses his connection.
  virtual void Shutdown(absl::Duration limit) = 0;
};

}  // namespace holdfast::server
