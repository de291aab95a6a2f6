// SPDX-License-Identifier: Apache-2.0
#include "server/http/command_call.h"

#include <utility>

#include "server/http/responses.h"

namespace holdfast::server {
namespace {

class CommandCall final : public HttpCall {
 public:
  CommandCall(const HttpCaller& caller, AuditResult audit)
      : HttpCall(caller), audit_(std::move(audit)) {}
  using HttpCall::Begin;

 private:
  void OnEvent(const engine::Event& event) override {
    if (const auto* const grant = ResultOf<engine::Grant>(event)) {
      CanRespond() ? Respond(GrantResponse(*grant)) : Send(engine::Undo{{*grant}});
    } else if (const auto* const refusal = ResultOf<engine::NotAcquired>(event)) {
      Respond(Problem(*refusal));
    } else if (const auto* const renewal = ResultOf<engine::RenewAnswer>(event)) {
      Respond(RenewResponse(*renewal));
    } else if (const auto* const lock = ResultOf<engine::InspectAnswer>(event)) {
      Respond(InspectResponse(*lock));
    } else if (const auto* const forced = ResultOf<engine::ForceAnswer>(event)) {
      if (audit_ != nullptr) audit_(*forced);
      Respond(ForceReleaseResponse(*forced));
    }
  }

  void OnError(const absl::Status& error) override {
    if (audit_ != nullptr) audit_(error);
    HttpCall::OnError(error);
  }

  void OnGone() override { CloseChannel(engine::StreamEnd::kByClient); }

  const AuditResult audit_;
};

}  // namespace

void StartCommandCall(const HttpCaller& caller, engine::Command command, AuditResult audit) {
  std::make_shared<CommandCall>(caller, std::move(audit))->Begin(std::move(command));
}

}  // namespace holdfast::server
