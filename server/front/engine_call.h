// SPDX-License-Identifier: Apache-2.0
//
// The base of a call that exchanges commands and events with the engine, in any encoding.
#pragma once

#include <memory>
#include <string>

#include "server/front/call_loop.h"
#include "server/front/front.h"

namespace holdfast::server {

// An authenticated request.
struct Caller {
  const Front& front;
  CallLoop& loop;
  std::string peer;
  Principal principal;
  engine::CommandHead head;  // names a new channel
};

// Used only on the thread of its loop. Its client and its channel keep it alive.
class EngineCall : public std::enable_shared_from_this<EngineCall> {
 public:
  virtual ~EngineCall() = default;
  EngineCall(const EngineCall&) = delete;
  EngineCall& operator=(const EngineCall&) = delete;

 protected:
  explicit EngineCall(const Caller& caller);

  // Sends the first command of a channel, which ends with its reply unless it opens a session.
  void OpenChannel(engine::Command command);
  // Moves on to a new channel, and returns the head of its command.
  const engine::CommandHead& NextChannel();
  // Sends a further command on the channel.
  void Send(engine::Command command) const;
  void CloseChannel(engine::StreamEnd how) const;
  // Writes the audit record of an error that ends the call, if it is a denial.
  void AuditDenial(const absl::Status& error) const;

  // Receives each event except for errors. Events can still arrive after the client has gone.
  virtual void OnEvent(const engine::Event& event) = 0;
  // A command has failed, or the engine has ended the channel.
  virtual void OnError(const absl::Status& error) = 0;

  template <typename Result>
  static const Result* ResultOf(const engine::Event& event) {
    const auto* const reply = std::get_if<engine::Reply>(&event.body);
    return reply == nullptr ? nullptr : std::get_if<Result>(&reply->result);
  }
  template <typename Call>
  static std::shared_ptr<Call> Shared(Call* call) {
    return std::static_pointer_cast<Call>(call->shared_from_this());
  }

  const Front& front_;
  CallLoop& loop_;
  engine::CommandHead head_;

 private:
  class Sink;
  void Dispatch(const engine::Event& event);

  const std::string peer_;
  const Principal principal_;
};

}  // namespace holdfast::server
