// SPDX-License-Identifier: Apache-2.0
#include "server/front/engine_call.h"

#include <iterator>
#include <utility>
#include <vector>

namespace holdfast::server {

// Carries a channel's events from the engine's thread to that of the call.
class EngineCall::Sink final : public EventSink {
 public:
  Sink(std::shared_ptr<EngineCall> call, bool is_session)
      : call_(std::move(call)), is_session_(is_session) {}

  bool Deliver(absl::Span<engine::Event> events) override {
    std::vector<engine::Event> moved(std::make_move_iterator(events.begin()),
                                     std::make_move_iterator(events.end()));
    call_->loop_.Post([call = call_, moved = std::move(moved)] {
      for (const engine::Event& event : moved) call->Dispatch(event);
    });
    return is_session_;
  }

 private:
  const std::shared_ptr<EngineCall> call_;
  const bool is_session_;
};

EngineCall::EngineCall(const Caller& caller)
    : front_(caller.front),
      loop_(caller.loop),
      head_(caller.head),
      peer_(caller.peer),
      principal_(caller.principal) {}

void EngineCall::OpenChannel(engine::Command command) {
  const bool is_session = std::holds_alternative<engine::OpenSession>(command);
  Batch batch{head_.reply_to.channel,
              std::make_shared<Sink>(shared_from_this(), is_session),
              {},
              head_.connection};
  batch.commands.push_back(std::move(command));
  if (!front_.loop->Post(std::move(batch))) OnError(QueueFull());
}

const engine::CommandHead& EngineCall::NextChannel() {
  head_.reply_to.channel = front_.loop->NewChannel();
  return head_;
}

void EngineCall::Send(engine::Command command) const {
  front_.loop->PostUnrefusable(
      {head_.reply_to.channel, nullptr, {std::move(command)}, head_.connection});
}

void EngineCall::CloseChannel(engine::StreamEnd how) const {
  Send(engine::ChannelClosed{head_.reply_to.channel, how});
}

void EngineCall::AuditDenial(const absl::Status& error) const {
  front_.access->Audit(principal_, peer_, error);
}

void EngineCall::Dispatch(const engine::Event& event) {
  if (event.channel != head_.reply_to.channel) return;  // the call has moved on
  if (const auto* const end = std::get_if<engine::EndStream>(&event.body))
    return OnError(end->status);
  if (const auto* const error = ResultOf<absl::Status>(event)) return OnError(*error);
  OnEvent(event);
}

}  // namespace holdfast::server
