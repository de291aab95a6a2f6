// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/hold_rpcs.h"

#include <utility>

#include "server/codec/decode.h"
#include "server/grpc/call_status.h"
#include "server/grpc/hold_stream.h"
#include "server/grpc/looped_call.h"
#include "server/hold/idempotency.h"
#include "server/hold/release_call.h"
#include "src/base/status.h"
#include "src/engine/api/validate.h"

namespace holdfast::server {
namespace {

class ReleaseRpc final : public LoopedCall<UnaryTransport>, public ReleaseResponder {
 public:
  ReleaseRpc(const Front& front, CallLoop& loop, std::unique_ptr<UnaryTransport> transport)
      : LoopedCall(front, loop, std::move(transport)) {}

  void WhenGone(std::function<void()> on_gone) override { on_gone_ = std::move(on_gone); }
  void Finish(const absl::Status& status) override {
    if (std::exchange(finished_, true)) return;
    on_gone_ = nullptr;
    status.ok() ? FinishWith(Encode(v1::ReleaseHoldResponse()))
                : FinishWithError(ToGrpcStatus(NamingTheHandle(status), context()));
  }

 private:
  // The engine names the fields of ReleaseRequest, which are inside the handle here.
  static absl::Status NamingTheHandle(const absl::Status& error) {
    return MeansLockHasEnded(error) ? Fail(ReasonOf(error), "handle", error.message()) : error;
  }

  void OnGone() override {
    const std::function<void()> on_gone = std::exchange(on_gone_, nullptr);
    Finish(absl::CancelledError());
    if (on_gone != nullptr) on_gone();
  }

  std::function<void()> on_gone_;
  bool finished_ = false;
};

absl::Status CheckHoldRequest(const v1::HoldRequest& request) {
  if (!request.command_id().empty() && !IsRandomUuid(request.command_id())) {
    return Fail(Reason::kInvalidField, "command_id",
                "command_id must be empty or a new random UUID (version 4 or 7), because any "
                "client that sends the same value gets the same lock");
  }
  // Otherwise the client would expect a release at its end, and not get one.
  const v1::ClientProcess& process = request.process();
  if (request.has_process() &&
      (process.pid() == 0 || process.pid_namespace() == 0 || process.boot_id().empty())) {
    return Fail(Reason::kInvalidField, "process",
                "process must have pid, pid_namespace (the inode number of /proc/self/ns/pid) and "
                "boot_id (the content of /proc/sys/kernel/random/boot_id)");
  }
  return absl::OkStatus();
}

}  // namespace

HoldRpcs::HoldRpcs(const Front& front)
    : front_(front), loop_(front.clock), thread_([this] {
        while (!stopping_) loop_.RunOnce(/*may_sleep=*/true, [](int /*file*/) {});
      }) {}

HoldRpcs::~HoldRpcs() {
  loop_.Post([this] { stopping_ = true; });
  thread_.join();
}

void HoldRpcs::Hold(std::unique_ptr<WriterTransport> transport) {
  const auto start = [this](const std::shared_ptr<HoldStream>& call) {
    v1::HoldRequest request;
    absl::Status status = Decode(call->request(), request);
    if (status.ok()) status = CheckHoldRequest(request);
    if (!status.ok()) return call->Fail(status);
    HoldCall::Start(call->caller(), &holds_, request, call->connection(), call->headers(), call);
  };
  HoldStream::Begin(std::make_shared<HoldStream>(front_, loop_, std::move(transport)), start);
}

void HoldRpcs::Release(std::unique_ptr<UnaryTransport> transport) {
  const auto start = [this](const std::shared_ptr<ReleaseRpc>& call) {
    v1::ReleaseHoldRequest request;
    absl::Status status = Decode(call->request(), request);
    if (status.ok()) status = engine::ValidateCommandId(request.command_id());
    if (!status.ok()) return call->Finish(status);
    absl::StatusOr<LockHandle> handle = LockHandle::Parse(request.handle());
    if (!handle.ok()) return call->Finish(handle.status());
    StartReleaseCall(call->caller(), &holds_, *std::move(handle), request.command_id(),
                     call->connection(), call->headers(), call);
  };
  ReleaseRpc::Begin(std::make_shared<ReleaseRpc>(front_, loop_, std::move(transport)), start);
}

}  // namespace holdfast::server
