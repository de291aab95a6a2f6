// SPDX-License-Identifier: Apache-2.0
#include "server/http/command_call.h"

#include <utility>

#include "server/http/responses.h"

namespace holdfast::server {
namespace {

class CommandCall final : public EngineCall {
 public:
  CommandCall(const Caller& caller, HttpClient* client, AuditResult audit)
      : EngineCall(caller), client_(client), audit_(std::move(audit)) {}

  void Start(engine::Command command) {
    const bool cancellable = std::holds_alternative<engine::Acquire>(command);
    client_->Defer(cancellable, [self = Shared(this)] {
      self->client_ = nullptr;
      self->CloseChannel(engine::StreamEnd::kByClient);
    });
    OpenChannel(std::move(command));
  }

 private:
  void OnEvent(const engine::Event& event) override {
    if (const auto* const grant = ResultOf<engine::Grant>(event)) {
      const bool can_respond = client_ != nullptr && !client_->HasHungUp();
      can_respond ? Respond(GrantResponse(*grant)) : Send(engine::Undo{{*grant}});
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
    AuditDenial(error);
    Respond(Problem(error));
  }

  void Respond(HttpResponse response) {
    if (client_ != nullptr) std::exchange(client_, nullptr)->Respond(std::move(response));
  }

  HttpClient* client_;  // null once it has gone or has its response
  const AuditResult audit_;
};

}  // namespace

void StartCommandCall(const Caller& caller, HttpClient& client, engine::Command command,
                      AuditResult audit) {
  std::make_shared<CommandCall>(caller, &client, std::move(audit))->Start(std::move(command));
}

}  // namespace holdfast::server
