// SPDX-License-Identifier: Apache-2.0
//
// A service whose calls are authenticated before they are handled. Each RPC states its rule:
//
//   ServeUnary(queue, &Methods::RequestDrain, RpcRule::kAdmin, handler);
//
// Under a policy, an RPC that states none is denied to everybody.
// tests/e2e/access/access_table_test.py fails for it, too.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "server/front/front.h"
#include "server/grpc/call_status.h"
#include "server/grpc/connections.h"
#include "server/rpc/service.h"
#include "server/rpc/short_call.h"

namespace holdfast::server {

enum class RpcRule {
  kNone,
  kAnyCaller,  // whose token, if it has one, is valid
  kByCommand,  // all that it does is a command, which the engine authorizes (authorizer.h)
  kAdmin,
};

// The caller, if the rule admits it. A refusal is audited.
absl::StatusOr<Principal> Admit(AccessControl& access, const PeerCredentials& peer,
                                const grpc::ServerContext& context, RpcRule rule);

template <typename Methods>
class GuardedService : public ServiceOf<Methods> {
 protected:
  template <typename Transport>
  using Handler = std::function<void(std::unique_ptr<Transport>)>;

  explicit GuardedService(const Front& front) : front_(front) {}

  template <typename Request>
  void ServeUnary(grpc::ServerCompletionQueue* queue, Request request, RpcRule rule,
                  Handler<UnaryTransport> handle) {
    ServiceOf<Methods>::ServeUnary(queue, request, Guarded(rule, std::move(handle)));
  }
  template <typename Request>
  void ServeWriter(grpc::ServerCompletionQueue* queue, Request request, RpcRule rule,
                   Handler<WriterTransport> handle) {
    ServiceOf<Methods>::ServeWriter(queue, request, Guarded(rule, std::move(handle)));
  }
  // These hide the unguarded ones of the base class.
  template <typename Request>
  void ServeUnary(grpc::ServerCompletionQueue* queue, Request request,
                  Handler<UnaryTransport> handle) {
    ServeUnary(queue, request, RpcRule::kNone, std::move(handle));
  }
  template <typename Request>
  void ServeWriter(grpc::ServerCompletionQueue* queue, Request request,
                   Handler<WriterTransport> handle) {
    ServeWriter(queue, request, RpcRule::kNone, std::move(handle));
  }

  template <typename Transport>
  Handler<Transport> Guarded(RpcRule rule, Handler<Transport> handle) const {
    if (!front_.access->has_policy()) return handle;
    return [this, rule, handle = std::move(handle)](std::unique_ptr<Transport> call) {
      const std::shared_ptr<Connection> connection = front_.connections->Of(call->context);
      absl::StatusOr<Principal> principal =
          Admit(*front_.access, connection->peer, call->context, rule);
      if (!principal.ok()) {
        connection->NoteRequest(call->request);
        const grpc::Status refusal = ToGrpcStatus(principal.status(), call->context);
        return RefusedCall<Transport>::Fail(std::move(call), refusal);
      }
      call->principal = *std::move(principal);
      handle(std::move(call));
    };
  }

  // For audit records, with or without a policy.
  std::string PeerOf(UnaryTransport& call) const {
    return front_.connections->Of(call.context)->peer.address;
  }
  std::string PrincipalOf(UnaryTransport& call) const {
    return front_.access->has_policy() ? call.principal.name
                                       : front_.connections->Of(call.context)->principal;
  }

  const Front& front_;
};

}  // namespace holdfast::server
