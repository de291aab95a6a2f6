// SPDX-License-Identifier: Apache-2.0
//
// One unary call: one command to the engine, one answer back.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "server/front/caller_info.h"
#include "server/front/front.h"
#include "server/grpc/call_status.h"
#include "server/grpc/connections.h"
#include "server/loop/engine_loop.h"
#include "server/rpc/server_call.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// Lives until gRPC is done with it and the loop has let go of it. Finished once: by the engine's
// answer (on the loop's thread, a large one on bulk_thread) or by the client's going away (on one
// of gRPC's).
//
// An acquire whose client left takes itself out of the line. If the grant was under way to the
// client already, it is undone from here, unless a retry of its command has been answered.
//
// What a client does not read is bounded for all calls of its connection together: over
// --max-unsent answers come without their details, and an Inspect, which is all details, waits.
class UnaryCall final : public CallOver<UnaryTransport>,
                        public EventSink,
                        public std::enable_shared_from_this<UnaryCall> {
 public:
  using Result = decltype(engine::Reply::result);
  // Makes the answer's bytes of a result that is no failure.
  using Encoder = std::function<grpc::ByteBuffer(const Result&)>;

  // Sees the engine's result, unless the client has left by then. Called on the loop's thread.
  using Observer = std::function<void(const Result&)>;

  // Makes the command, given its head and the request; a failure is the call's answer.
  template <typename Command>
  using CommandMaker =
      std::function<absl::StatusOr<Command>(engine::CommandHead, const grpc::ByteBuffer&)>;

  // `observer`, if any, is taken after `make`, which may set it.
  template <typename Command>
  static void Start(const Front& front, std::unique_ptr<UnaryTransport> transport,
                    const CommandMaker<Command>& make, Encoder encode,
                    Observer* observer = nullptr);

  bool Deliver(absl::Span<engine::Event> events) override;

 private:
  enum class End { kNotYet, kAnswered, kCancelled };

  UnaryCall(const Front& front, std::unique_ptr<UnaryTransport> transport, Encoder encode);

  void OnCancel() override;
  void OnDone() override;
  void Send(absl::StatusOr<engine::Command> command);
  void Fail(const absl::Status& status);
  void AnswerWith(const Result& result);
  void Post(engine::Command command);
  void Undo(const std::vector<engine::Grant>& grants);

  const Front& front_;
  const Encoder encode_;
  Observer observer_;
  const uint64_t channel_;
  const std::shared_ptr<Connection> connection_;
  std::shared_ptr<UnaryCall> self_;
  // Whoever changes it finishes the call, and may use context() until then.
  std::atomic<End> end_{End::kNotYet};
  // Written by whoever made end_ kAnswered, before it finishes the call.
  std::vector<engine::Grant> granted_;
  HeldBytes unread_;
  HeldBytes
      asked_;  // for an answer that is not there yet; the loop's thread's once it is asked for
};

template <typename Command>
void UnaryCall::Start(const Front& front, std::unique_ptr<UnaryTransport> transport,
                      const CommandMaker<Command>& make, Encoder encode, Observer* observer) {
  std::shared_ptr<UnaryCall> call(new UnaryCall(front, std::move(transport), std::move(encode)));
  call->self_ = call;
  call->connection_->NoteRequest(call->request());
  absl::StatusOr<Command> command =
      make(HeadFor(front, *call->connection_, call->principal(), call->channel_), call->request());
  if (observer != nullptr) call->observer_ = std::move(*observer);
  if (command.ok()) {
    if constexpr (requires { command->client; }) {
      if (command->session_id.empty()) {
        command->client = SessionlessClientOf(front, *call->connection_, HeadersOf(call->context()),
                                              command->head.principal);
      }
    }
    call->Send(engine::Command(*std::move(command)));
  } else {
    call->Send(command.status());
  }
}

}  // namespace holdfast::server
