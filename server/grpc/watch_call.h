// SPDX-License-Identifier: Apache-2.0
//
// A watch: events go out as fast as the client reads them, what came meanwhile in one message. A
// client that is further behind than --max-unsent loses what it has not read and is told so.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <deque>
#include <memory>
#include <mutex>
#include <optional>

#include "server/front/front.h"
#include "server/grpc/call_status.h"
#include "server/grpc/connections.h"
#include "server/loop/engine_loop.h"
#include "server/rpc/server_call.h"

namespace holdfast::server {

class WatchCall final : public CallOver<WriterTransport>, public EventSink {
 public:
  static void Start(const Front& front, std::unique_ptr<WriterTransport> transport);

  bool Deliver(absl::Span<engine::Event> events) override;

 private:
  WatchCall(const Front& front, std::unique_ptr<WriterTransport> transport);

  void Begin();
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;
  // The rest with mutex_ held.
  void Take(engine::Event& event);
  // Starts what is to be done next, if nothing is under way.
  void Proceed();
  grpc::ByteBuffer NextMessage();

  const Front& front_;
  const uint64_t channel_;
  const std::shared_ptr<Connection> connection_;
  std::shared_ptr<WatchCall> self_;

  std::mutex mutex_;
  // Guarded by mutex_.
  struct Pending {
    engine::Watched watched;
    size_t bytes = 0;  // estimated
  };
  std::deque<Pending> pending_;
  size_t pending_bytes_ = 0;
  bool begins_ = false;  // the first message is due
  bool writing_ = false;
  bool posted_ = false;  // the bulk thread will proceed
  bool finished_ = false;
  std::optional<absl::Status> end_;  // finish with it when no write is under way
  grpc::ByteBuffer outgoing_;
};

}  // namespace holdfast::server
