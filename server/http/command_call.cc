// SPDX-License-Identifier: Apache-2.0
#include "server/http/command_call.h"

#include <utility>

#include "server/http/responses.h"

namespace holdfast::server {
namespace {

class CommandCall final : public HttpCall {
 public:
  explicit CommandCall(const HttpCaller& caller) : HttpCall(caller) {}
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
    }
  }

  void OnGone() override { CloseChannel(engine::StreamEnd::kByClient); }
};

}  // namespace

void StartCommandCall(const HttpCaller& caller, engine::Command command) {
  std::make_shared<CommandCall>(caller)->Begin(std::move(command));
}

}  // namespace holdfast::server
