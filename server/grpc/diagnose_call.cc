// SPDX-License-Identifier: Apache-2.0
#include <optional>
#include <utility>

#include "server/codec/decode.h"
#include "server/diagnosis/doctor.h"
#include "server/grpc/services.h"

namespace holdfast::server {
namespace {

// Lives until the doctor has answered and gRPC is done with it, even if the client leaves earlier.
class DiagnoseCall final : public CallOver<UnaryTransport> {
 public:
  explicit DiagnoseCall(std::unique_ptr<UnaryTransport> call) : CallOver(std::move(call)) {}

  void Start(const Front& front, const Principal& principal) {
    v1::DiagnoseRequest message;
    if (const absl::Status status = Decode(request(), message); !status.ok()) return Answer(status);
    std::optional<KeyName> key;
    if (!message.key().empty()) {
      key = {message.namespace_().empty() ? std::string(front.default_namespace)
                                          : message.namespace_(),
             message.key()};
      const absl::Status allowed =
          front.access->Authorize(principal, front.connections->Of(context())->peer.address,
                                  engine::Action::kInspect, *key);
      if (!allowed.ok()) return Answer(allowed);
    }
    const auto may_inspect = [access = front.access, principal](const KeyName& name) {
      return access->Allows(principal, engine::Action::kInspect, name);
    };
    front.doctor->Diagnose(std::move(key), may_inspect,
                           [this](const auto& response) { Answer(response); });
  }

 private:
  void Answer(const absl::StatusOr<v1::DiagnoseResponse>& response) {
    if (response.ok()) return FinishWith(Encode(*response));
    FinishWithError(ToGrpcStatus(response.status(), context()));
  }

  void OnDone() override { delete this; }
};

}  // namespace

void StartDiagnose(const Front& front, std::unique_ptr<UnaryTransport> call) {
  const Principal principal = call->principal;
  (new DiagnoseCall(std::move(call)))->Start(front, principal);
}

}  // namespace holdfast::server
