// SPDX-License-Identifier: Apache-2.0
//
// The base of an HTTP request that the engine answers.
#pragma once

#include <memory>
#include <string>

#include "server/front/front.h"
#include "server/http/client.h"
#include "server/http/event_loop.h"

namespace holdfast::server {

// An authenticated request. `client` has its identity.
struct HttpCaller {
  const Front& front;
  HttpEventLoop& loop;
  HttpClient& client;
  Principal principal;
  engine::CommandHead head;  // names a new channel
};

// Used only on the HTTP thread. Its connection and its channel keep it alive.
class HttpCall : public std::enable_shared_from_this<HttpCall> {
 public:
  virtual ~HttpCall() = default;
  HttpCall(const HttpCall&) = delete;
  HttpCall& operator=(const HttpCall&) = delete;

 protected:
  explicit HttpCall(const HttpCaller& caller);

  // Sends the first command. A disconnect closes the channel of an Acquire or an OpenSession.
  void Begin(engine::Command command);
  // Sends the first command of a channel, which ends with its reply unless it opens a session.
  void OpenChannel(engine::Command command);
  // Moves on to a new channel, and returns the head of its command.
  const engine::CommandHead& NextChannel();
  // Sends a further command on the channel.
  void Send(engine::Command command) const;
  void CloseChannel(engine::StreamEnd how) const;

  // Receives each event except for errors. Events can still arrive after the client has gone.
  virtual void OnEvent(const engine::Event& event) = 0;
  // A command has failed, or the engine has ended the channel.
  virtual void OnError(const absl::Status& error);
  // The client has gone before the response was complete.
  virtual void OnGone() {}

  bool CanRespond() const { return client_ != nullptr && !client_->HasHungUp(); }
  // Does nothing if the client has gone, or has its response.
  void Respond(HttpResponse response);

  template <typename Result>
  static const Result* ResultOf(const engine::Event& event) {
    const auto* const reply = std::get_if<engine::Reply>(&event.body);
    return reply == nullptr ? nullptr : std::get_if<Result>(&reply->result);
  }

  const Front& front_;
  HttpEventLoop& loop_;
  HttpClient* client_;  // null once it has gone or has its response
  engine::CommandHead head_;
  const std::string peer_;

 private:
  class Sink;
  void Dispatch(const engine::Event& event);

  const Principal principal_;
};

}  // namespace holdfast::server
