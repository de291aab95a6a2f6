// SPDX-License-Identifier: Apache-2.0
#include "holdfast/v1/admin.grpc.pb.h"
#include "server/codec/convert.h"
#include "server/codec/decode.h"
#include "server/front/audited.h"
#include "server/grpc/encode_result.h"
#include "server/grpc/guarded_service.h"
#include "server/grpc/paged_call.h"
#include "server/grpc/services.h"
#include "server/grpc/unary_call.h"
#include "server/process/audit.h"
#include "server/rpc/short_call.h"

namespace holdfast::server {
namespace {

template <class Base>
using Calls = v1::AdminService::WithRawMethod_ForceRelease<
    v1::AdminService::WithRawMethod_ListSessions<v1::AdminService::WithRawMethod_CloseSession<
        v1::AdminService::WithRawMethod_Drain<v1::AdminService::WithRawMethod_Diagnose<
            v1::AdminService::WithRawMethod_EndGrace<Base>>>>>>;
using AdminMethods = Calls<v1::AdminService::WithRawMethod_ListDaemons<v1::AdminService::Service>>;

class AdminService final : public GuardedService<AdminMethods> {
 public:
  explicit AdminService(const Front& front) : GuardedService(front) {}

  void Serve(grpc::ServerCompletionQueue* queue) override {
    ServeUnary(queue, &AdminMethods::RequestForceRelease, RpcRule::kByCommand,
               [this](auto call) { ForceRelease(std::move(call)); });
    ServeUnary(queue, &AdminMethods::RequestCloseSession, RpcRule::kAdmin,
               [this](auto call) { CloseSession(std::move(call)); });
    ServeUnary(queue, &AdminMethods::RequestDrain, RpcRule::kAdmin,
               [this](auto call) { Drain(std::move(call)); });
    ServeUnary(queue, &AdminMethods::RequestEndGrace, RpcRule::kAdmin,
               [this](auto call) { EndGrace(std::move(call)); });
    ServeUnary(queue, &AdminMethods::RequestDiagnose, RpcRule::kAdmin,
               [this](auto call) { StartDiagnose(front_, std::move(call)); });
    ServeUnary(queue, &AdminMethods::RequestListDaemons, RpcRule::kAdmin,
               [this](auto call) { StartListDaemons(front_, std::move(call)); });
    ServeWriter(queue, &AdminMethods::RequestListSessions, RpcRule::kAdmin, [this](auto call) {
      auto listing = ListSessions(call->request);
      PagedCall::Start(front_, std::move(call), std::move(listing));
    });
  }

 private:
  void ForceRelease(std::unique_ptr<UnaryTransport> call) {
    AuditResult audit;
    const auto peer = PeerOf(*call);
    const auto principal = call->principal;
    UnaryCall::Start<engine::ForceRelease>(
        front_, std::move(call),
        [&](engine::CommandHead head,
            const grpc::ByteBuffer& bytes) -> absl::StatusOr<engine::ForceRelease> {
          v1::ForceReleaseRequest message;
          const absl::Status status = Decode(bytes, message);
          if (!status.ok()) return status;
          absl::StatusOr<engine::ForceRelease> command =
              ToForceRelease(std::move(message), std::move(head), front_.default_namespace);
          // A denial has an audit line of its own, which is rate-limited.
          if (command.ok() &&
              front_.access->Allows(principal, engine::Action::kForceRelease, command->name)) {
            audit = Audit(*command, peer);
          }
          return command;
        },
        EncodeResult<v1::ForceReleaseResponse, engine::ForceAnswer>, &audit);
  }

  void CloseSession(std::unique_ptr<UnaryTransport> call) {
    AuditResult audit;
    const auto peer = PeerOf(*call);
    UnaryCall::Start<engine::CloseSession>(
        front_, std::move(call),
        [&](engine::CommandHead head,
            const grpc::ByteBuffer& bytes) -> absl::StatusOr<engine::CloseSession> {
          v1::CloseSessionRequest message;
          absl::Status status = Decode(bytes, message);
          if (status.ok()) status = CheckText(message.note(), "note", limits::kMaxNoteBytes);
          if (!status.ok()) return status;
          engine::CloseSession command{std::move(head), message.session_id()};
          audit = Audit(command, peer, message.note());
          return command;
        },
        EncodeResult<v1::CloseSessionResponse, engine::CloseSessionAnswer>, &audit);
  }

  void EndGrace(std::unique_ptr<UnaryTransport> call) {
    v1::EndGraceRequest message;
    absl::Status status = Decode(call->request, message);
    if (status.ok()) status = CheckText(message.note(), "note", limits::kMaxNoteBytes);
    if (!status.ok()) {
      const grpc::Status failure = ToGrpcStatus(status, call->context);
      return ShortCall::Fail(std::move(call), failure);
    }
    LogAudit({.action = "end-grace",
              .principal = PrincipalOf(*call),
              .peer = PeerOf(*call),
              .reason = message.note()});
    front_.loop->EndGrace();
    ShortCall::Answer(std::move(call), Encode(v1::EndGraceResponse()));
  }

  void Drain(std::unique_ptr<UnaryTransport> call) {
    const absl::Status status = BeginDrain(*call);
    if (status.ok()) return ShortCall::Answer(std::move(call), Encode(v1::DrainResponse()));
    const grpc::Status failure = ToGrpcStatus(status, call->context);
    ShortCall::Fail(std::move(call), failure);
  }

  absl::Status BeginDrain(UnaryTransport& call) {
    v1::DrainRequest message;
    absl::Status status = Decode(call.request, message);
    if (status.ok()) status = CheckText(message.note(), "note", limits::kMaxNoteBytes);
    if (!status.ok()) return status;
    const auto limit = FromMessage(message.has_limit(), message.limit(), "limit");
    if (!limit.ok()) return limit.status();
    LogAudit({.action = "drain",
              .principal = PrincipalOf(call),
              .peer = PeerOf(call),
              .reason = message.note()});
    front_.drain(*limit);
    return absl::OkStatus();
  }
};

}  // namespace

std::unique_ptr<Service> MakeAdminService(const Front& front) {
  return std::make_unique<AdminService>(front);
}

}  // namespace holdfast::server
