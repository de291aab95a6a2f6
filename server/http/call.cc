// SPDX-License-Identifier: Apache-2.0
#include "server/http/call.h"

#include <iterator>
#include <utility>
#include <vector>

#include "server/http/responses.h"

namespace holdfast::server {

// Carries a channel's events from the engine's thread to the HTTP thread.
class HttpCall::Sink final : public EventSink {
 public:
  Sink(std::shared_ptr<HttpCall> call, bool is_session)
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
  const std::shared_ptr<HttpCall> call_;
  const bool is_session_;
};

HttpCall::HttpCall(const HttpCaller& caller)
    : front_(caller.front),
      loop_(caller.loop),
      client_(&caller.client),
      head_(caller.head),
      peer_(caller.client.identity->peer.address),
      principal_(caller.principal) {}

void HttpCall::Begin(engine::Command command) {
  const bool cancellable = std::holds_alternative<engine::Acquire>(command) ||
                           std::holds_alternative<engine::OpenSession>(command);
  client_->Defer(cancellable, [self = shared_from_this()] {
    self->client_ = nullptr;
    self->OnGone();
  });
  OpenChannel(std::move(command));
}

void HttpCall::OpenChannel(engine::Command command) {
  const bool is_session = std::holds_alternative<engine::OpenSession>(command);
  Batch batch{head_.reply_to.channel,
              std::make_shared<Sink>(shared_from_this(), is_session),
              {},
              head_.connection};
  batch.commands.push_back(std::move(command));
  if (!front_.loop->Post(std::move(batch))) OnError(QueueFull());
}

const engine::CommandHead& HttpCall::NextChannel() {
  head_.reply_to.channel = front_.loop->NewChannel();
  return head_;
}

void HttpCall::Send(engine::Command command) const {
  front_.loop->PostUnrefusable(
      {head_.reply_to.channel, nullptr, {std::move(command)}, head_.connection});
}

void HttpCall::CloseChannel(engine::StreamEnd how) const {
  Send(engine::ChannelClosed{head_.reply_to.channel, how});
}

void HttpCall::Dispatch(const engine::Event& event) {
  if (event.channel != head_.reply_to.channel) return;  // the call has moved on
  if (const auto* const end = std::get_if<engine::EndStream>(&event.body))
    return OnError(end->status);
  if (const auto* const error = ResultOf<absl::Status>(event)) return OnError(*error);
  OnEvent(event);
}

void HttpCall::OnError(const absl::Status& error) {
  front_.access->Audit(principal_, peer_, error);
  Respond(Problem(error));
}

void HttpCall::Respond(HttpResponse response) {
  if (client_ != nullptr) std::exchange(client_, nullptr)->Respond(std::move(response));
}

}  // namespace holdfast::server
