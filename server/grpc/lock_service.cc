// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/services.h"

#include "absl/strings/str_cat.h"
#include "holdfast/v1/lock.grpc.pb.h"
#include "server/codec/convert.h"
#include "server/codec/decode.h"
#include "server/grpc/encode_result.h"
#include "server/grpc/guarded_service.h"
#include "server/grpc/hold_rpcs.h"
#include "server/grpc/paged_call.h"
#include "server/grpc/session_stream.h"
#include "server/grpc/unary_call.h"
#include "server/grpc/watch_call.h"
#include "server/grpc/who_am_i.h"
#include "server/hold/idempotency.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

template <class Base>
using Unary1 = v1::LockService::WithRawMethod_Acquire<v1::LockService::WithRawMethod_AcquireAll<
    v1::LockService::WithRawMethod_Renew<v1::LockService::WithRawMethod_Release<Base>>>>;
template <class Base>
using Unary2 = v1::LockService::WithRawMethod_Inspect<
    v1::LockService::WithRawMethod_CheckToken<v1::LockService::WithRawMethod_WhoAmI<Base>>>;
template <class Base>
using Streams = v1::LockService::WithRawMethod_Session<
    v1::LockService::WithRawMethod_List<v1::LockService::WithRawMethod_Watch<Base>>>;
template <class Base>
using HoldMethods =
    v1::LockService::WithRawMethod_Hold<v1::LockService::WithRawMethod_ReleaseHold<Base>>;
using Methods = Unary1<Unary2<Streams<HoldMethods<v1::LockService::Service>>>>;

KeyName NameOf(const std::string& ns, const std::string& key, const Front& front) {
  return KeyName{NamespaceOr(ns, front.default_namespace), key};
}

absl::Status CheckTokenRange(int64_t token) {
  if (token >= 1 && token <= limits::kMaxToken) return absl::OkStatus();
  return Fail(Reason::kInvalidField, "fencing_token",
              absl::StrCat("fencing_token must be from 1 to ", limits::kMaxToken));
}

grpc::ByteBuffer EncodeCheck(const UnaryCall::Result& result, int64_t asked) {
  v1::CheckTokenResponse response;
  if (const auto* answer = std::get_if<engine::InspectAnswer>(&result)) {
    const KeyReport& report = answer->report;
    // A key that is kept back by a min_hold is nobody's: no ownership has a token now.
    const int64_t current = report.holders.empty() ? 0 : report.token;
    response.set_current_token(current);
    response.set_current(current == asked);
  }
  return Encode(response);
}

class LockService final : public GuardedService<Methods> {
 public:
  explicit LockService(const Front& front) : GuardedService(front), holds_(front) {}

  void Serve(grpc::ServerCompletionQueue* queue) override {
    ServeWriter(queue, &Methods::RequestHold, RpcRule::kByCommand,
                [this](auto call) { holds_.Hold(std::move(call)); });
    ServeUnary(queue, &Methods::RequestReleaseHold, RpcRule::kByCommand,
               [this](auto call) { holds_.Release(std::move(call)); });
    ServeCommand<engine::Acquire, v1::AcquireRequest>(
        queue, &Methods::RequestAcquire, ToAcquire,
        EncodeResult<v1::AcquireResponse, engine::Grant, engine::NotAcquired>);
    ServeCommand<engine::AcquireAll, v1::AcquireAllRequest>(
        queue, &Methods::RequestAcquireAll, ToAcquireAll,
        EncodeResult<v1::AcquireAllResponse, engine::AllGranted, engine::NoneGranted>);
    ServeCommand<engine::Renew, v1::RenewRequest>(
        queue, &Methods::RequestRenew, ToRenew,
        EncodeResult<v1::RenewResponse, engine::RenewAnswer>);
    ServeCommand<engine::Release, v1::ReleaseRequest>(
        queue, &Methods::RequestRelease, ToRelease,
        EncodeResult<v1::ReleaseResponse, engine::ReleaseAnswer>);
    ServeUnary(queue, &Methods::RequestInspect, RpcRule::kByCommand,
               [this](auto call) { Inspect(std::move(call)); });
    ServeUnary(queue, &Methods::RequestCheckToken, RpcRule::kByCommand,
               [this](auto call) { CheckToken(std::move(call)); });
    Method<SessionTransport>::Serve(
        [this, queue](SessionTransport& next, void* tag) {
          methods_.RequestSession(&next.context, &next.stream, queue, queue, tag);
        },
        Guarded<SessionTransport>(RpcRule::kByCommand, [this](auto call) {
          SessionStream::Start(front_, std::move(call));
        }));
    ServeUnary(queue, &Methods::RequestWhoAmI, RpcRule::kAnyCaller,
               [this](auto call) { WhoAmI(front_, std::move(call)); });
    ServeWriter(queue, &Methods::RequestList, RpcRule::kByCommand, [this](auto call) {
      auto listing = ListKeys(front_, call->request);
      PagedCall::Start(front_, std::move(call), std::move(listing));
    });
    ServeWriter(queue, &Methods::RequestWatch, RpcRule::kByCommand,
                [this](auto call) { WatchCall::Start(front_, std::move(call)); });
  }

 private:
  // `convert` makes the command of the message, its head and the default namespace.
  template <typename Command, typename Message, typename Request, typename Convert>
  void ServeCommand(grpc::ServerCompletionQueue* queue, Request request, Convert convert,
                    UnaryCall::Encoder encode) {
    ServeUnary(queue, request, RpcRule::kByCommand,
               [this, convert, encode](std::unique_ptr<UnaryTransport> call) {
                 UnaryCall::Start<Command>(
                     front_, std::move(call),
                     [&](engine::CommandHead head,
                         const grpc::ByteBuffer& bytes) -> absl::StatusOr<Command> {
                       Message message;
                       const absl::Status status = Decode(bytes, message);
                       if (!status.ok()) return status;
                       absl::StatusOr<Command> command =
                           convert(std::move(message), std::move(head), front_.default_namespace);
                       if constexpr (std::is_base_of_v<engine::AcquireFields, Command>) {
                         if (command.ok()) DeriveOwner(*command);
                       }
                       return command;
                     },
                     encode);
               });
  }

  void Inspect(std::unique_ptr<UnaryTransport> call) {
    UnaryCall::Start<engine::Inspect>(
        front_, std::move(call),
        [&](engine::CommandHead head,
            const grpc::ByteBuffer& bytes) -> absl::StatusOr<engine::Inspect> {
          v1::InspectRequest message;
          const absl::Status status = Decode(bytes, message);
          if (!status.ok()) return status;
          return engine::Inspect{std::move(head),
                                 NameOf(message.namespace_(), message.key(), front_),
                                 message.history()};
        },
        EncodeResult<v1::InspectResponse, engine::InspectAnswer>);
  }

  void CheckToken(std::unique_ptr<UnaryTransport> call) {
    v1::CheckTokenRequest message;
    absl::Status status = Decode(call->request, message);
    if (status.ok()) status = CheckTokenRange(message.fencing_token());
    UnaryCall::Start<engine::Inspect>(
        front_, std::move(call),
        [&](engine::CommandHead head, const grpc::ByteBuffer&) -> absl::StatusOr<engine::Inspect> {
          if (!status.ok()) return status;
          return engine::Inspect{.head = std::move(head),
                                 .name = NameOf(message.namespace_(), message.key(), front_),
                                 .token_only = true};
        },
        [asked = message.fencing_token()](const UnaryCall::Result& result) {
          return EncodeCheck(result, asked);
        });
  }

  HoldRpcs holds_;
};

}  // namespace

std::unique_ptr<Service> MakeLockService(const Front& front) {
  return std::make_unique<LockService>(front);
}

}  // namespace holdfast::server
